"""The writes of real containers are attributed to their service, under a name that an administrator can use."""

from collections.abc import Iterator

import pytest
from applications.strangers import findings
from harness import wait_for
from hosting.hosts import NEEDS, Hosts, make_hosts

pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.timeout(900),
    pytest.mark.needs(*NEEDS, "loop devices", "rsync"),
]
VOLUMES = "/var/lib/containers/storage/volumes"
IMAGE = "--network none --entrypoint busybox localhost/box:1"
_DISKS = """
for folder in /srv /var/lib/containers; do
    disk=$VIGIL_LAB_SHARED/$(hostname)-$(basename $folder)
    mkfs.ext4 -q $disk 128M; mkdir -p $folder; echo "$disk $folder ext4 loop 0 0" >> /etc/fstab; mount -o loop $disk $folder
done
sed -i 's|^graphroot.*|graphroot = "/var/lib/containers/storage"|' /etc/containers/storage.conf
"""
"""As on a server, the engine has its usual folder, on a disk that is no overlay."""


@pytest.fixture(scope="module")
def hosts() -> Iterator[Hosts]:
    with make_hosts() as made:
        made.everywhere(_DISKS)
        made.configure("property spare-check-interval=60s")
        for node in made.lab.nodes:
            made.image(node, "localhost/box:1", "sh", "mkdir", "tee", "sleep")
        yield made


def add_unit(hosts: Hosts, name: str, *lines: str) -> None:
    text = "\n".join(lines)
    hosts.everywhere(f"cat > /etc/systemd/system/{name} <<'END'\n{text}\nEND\nsystemctl daemon-reload")


def left_behind(hosts: Hosts, service: str) -> dict[str, str]:
    """Return the remedy of each place. The preview of a move has the node look again."""
    preview = hosts.crm("n1", "--preview", "resource", "move", service, hosts.other(hosts.place(service)), check=False)
    found = {each["item"]: each["remedy"] for each in findings(hosts, (service,), "state-left-behind")}
    assert preview.returncode == bool(found), preview.stderr
    return {place: remedy for place, remedy in found.items() if place in preview.stderr}


@pytest.mark.parametrize("name", ["run", "kept"])
def test_each_place_of_a_container_is_named_and_its_volumes_follow(hosts: Hosts, name: str) -> None:
    """The unit `run` makes a new container at each start, and `kept` starts the same one again."""
    name = f"shop-{name}"
    options = f"--name {name} --stop-signal KILL -v /srv/{name}:/bound -v {name}:/named -v /unnamed {IMAGE} sleep 9999"
    hosts.everywhere(f"mkdir /srv/{name}")
    if name == "shop-kept":
        hosts.everywhere(f"podman create {options}")
    start = f"start -a {name}" if name == "shop-kept" else f"run --rm --replace {options}"
    lines = (f"ExecStart=/usr/bin/podman {start}", f"ExecStop=/usr/bin/podman stop {name}", "SuccessExitStatus=137")
    add_unit(hosts, f"{name}.service", "[Service]", *lines)
    hosts.sh("n1", f"systemctl start {name}; until podman exec {name} sh -c :; do sleep 0.5; done")
    harmless = "/tmp/a /var/cache/a /var/log/shop.log /run/a /etc/made-at-start"
    hosts.sh("n1", f"podman exec {name} sh -c 'mkdir -p /tmp /var/cache /var/log; echo 1 | tee {harmless}'")
    hosts.sh("n1", f"crm --force protect {name}")
    assert not left_behind(hosts, name)

    files = "/bound/a /named/a /unnamed/a /app/orders/2027/a"
    hosts.sh("n1", f"podman exec {name} sh -c 'mkdir -p /app/orders/2027; echo order | tee {files}'")
    own = {f"{name}:/app/orders", f"{name}:/unnamed"}
    left = left_behind(hosts, name)
    assert left.keys() == own
    for place in own:
        assert "order" in hosts.sh("n1", f"podman cp {place} - | tar -xO") and "volume" in left[place]

    for each in findings(hosts, (name,)):
        hosts.sh("n1", f"crm cluster accept {each['id']}")
    assert "behind" not in hosts.sh("n1", f"crm --wait resource move {name} n2 2>&1")
    read = f"podman exec {name} busybox cat /bound/a /named/a"
    wait_for(lambda: hosts.sh("n2", read, None).split() == ["order"] * 2, "the data", 120)
    hosts.sh("n1", f"crm --wait resource stop {name}")


def test_the_containers_of_a_timer_are_observed_although_they_have_no_name_and_end_at_once(hosts: Hosts) -> None:
    job = f"run --rm -v /srv/sums:/out -v reports:/tmp {IMAGE} sh -c 'echo 1 | tee /out/sum /tmp/report'"
    add_unit(hosts, "sum.service", "[Service]", "Type=oneshot", f"ExecStart=/usr/bin/podman {job}")
    add_unit(hosts, "sum.timer", "[Timer]", "OnCalendar=*:*:0/10", "AccuracySec=1")
    hosts.everywhere("mkdir /srv/sums /srv/other")
    hosts.sh("n1", "systemctl start sum.timer; crm --force protect sum.timer")
    hosts.sh("n1", f"podman run --rm -v /srv/other:/out {IMAGE} sh -c 'echo 1 > /out/by-a-person'")

    def places() -> set[str]:
        return {each["item"] for each in findings(hosts, ("sum",), "state-left-behind")}

    wait_for(lambda: places() == {"/srv/sums", f"{VOLUMES}/reports/_data"}, "the places", 120)
    hosts.sh("n1", "crm --wait resource stop sum")
