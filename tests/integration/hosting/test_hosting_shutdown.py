"""The shutdown of a host, with Debian's agents for libvirt and podman."""

import pytest
from hosting.hosts import NEEDS, make_hosts

pytestmark = [
    pytest.mark.extended,
    pytest.mark.integration,
    pytest.mark.needs(*NEEDS, "ocf:heartbeat:VirtualDomain", "curl"),
]
APPLICATION = """#!/bin/sh
[ "$(hostname)" = n1 ] && trap 'curl -s -m 20 --noproxy "*" "http://n1:809[0-1]/" > $0.saw; exit' TERM
while :; do sleep 1; done
"""


def test_nothing_ends_a_guest_before_the_cluster_does() -> None:
    with make_hosts() as hosts:
        guest, application = hosts.guest("old"), hosts.shared / "application"
        application.write_text(APPLICATION)
        application.chmod(0o755)
        for node in hosts.lab.nodes:
            hosts.image(node, "localhost/db", "true")
        hosts.everywhere("systemctl start libvirtd libvirt-guests")
        hosts.sh("n1", f"virsh create {guest.xml}; virsh migrate-setspeed old 4")
        hosts.sh("n1", "podman run -d --name found -p 8090:80 localhost/db")
        hosts.configure(f"""
op_defaults timeout=120s
primitive libvirtd systemd:libvirtd
clone hypervisors libvirtd meta interleave=true
primitive old ocf:heartbeat:VirtualDomain params config={guest.xml} migration_transport=ssh meta allow-migrate=true
order hypervisor-first Mandatory: hypervisors old
primitive found ocf:heartbeat:podman params image=localhost/db run_opts="-p 8090:80"
primitive started ocf:heartbeat:podman params image=localhost/db run_opts="-p 8091:80"
primitive application ocf:vigil:Process params command={application}
group service found started application
location home service 100: n1
location old-home old 100: n1
""")
        hosts.wait_idle("n1")
        assert guest.boots() == ["running"]

        hosts.shut_down("n1")
        hosts.wait_idle("n2")

        assert (hosts.place("old"), guest.boots()) == ("n2", ["running"])
        assert application.with_suffix(".saw").read_text().count("localhost/db") == 2
        assert hosts.fenced_since(0) == []
