"""Fence agents of Debian and a Linux-HA plugin, unmodified, against devices that switch something.

The fencer and its runner are real too.
"""

import shutil
from pathlib import Path

import fence_endpoints as endpoints
import pytest
from fence_endpoints import Plugs
from fence_room import Room, device

from fencing import power
from fencing.devices import Device
from fencing.topology import Level

pytestmark = pytest.mark.needs(
    "root", "fence_ipmilan", "ipmitool", "snmpd", "sshd", "stonith", "/usr/lib/python3/dist-packages/pyghmi"
)


@pytest.fixture
def plugs(tmp_path: Path) -> Plugs:
    return Plugs(tmp_path / "plugs", "n1", "n2")


def ipmi(access: dict[str, str], **more: str) -> Device:
    parameters = {
        "ip": "127.0.0.1",
        "ipport": access["port"],
        "username": access["user"],
        "password": access["password"],
    }
    return device("bmc", "fence_ipmilan", lanplus="1", pcmk_host_list="n2", **(parameters | more))


def test_a_bmc_over_ipmi_resets_its_node(plugs: Plugs) -> None:
    with endpoints.bmc(plugs, "n2") as access:
        answer = Room([ipmi(access)]).fence("n2")

    assert answer.confirmed, answer.text
    assert plugs.journal == ["off n2", "on n2"]


def test_a_linux_ha_plugin_switches_the_same_bmc(plugs: Plugs, tmp_path: Path) -> None:
    with endpoints.bmc(plugs, "n2") as access:
        # The plugin has no parameter for the port, and the test must not use the host's standard IPMI port.
        tool = tmp_path / "ipmitool"
        tool.write_text(f'#!/bin/sh\nexec /usr/bin/ipmitool -p {access["port"]} "$@"\n')
        tool.chmod(0o755)
        parameters = {"hostname": "n2", "ipaddr": "127.0.0.1", "userid": access["user"], "passwd": access["password"]}
        room = Room([device("bmc", "external/ipmi", interface="lanplus", ipmitool=str(tool), **parameters)])
        answer = room.fence("n2", "off")

    assert answer.confirmed, (answer.text, room.results)
    assert plugs.journal == ["off n2"]
    assert [action for _, action, _ in room.results] == ["list", "off"]


def test_a_redfish_service_resets_its_node(plugs: Plugs) -> None:
    with endpoints.redfish(plugs, "n2") as access:
        answer = Room([device("redfish", "fence_redfish", pcmk_host_list="n2", **access)]).fence("n2")

    assert answer.confirmed, answer.text
    assert plugs.journal == ["off n2", "on n2"]


def test_an_snmp_power_strip_switches_the_outlet_of_the_node(plugs: Plugs) -> None:
    with endpoints.snmp_switch(plugs, {4: "n1", 7: "n2"}) as access:
        answer = Room([device("strip", "fence_apc_snmp", pcmk_host_map="n1:4;n2:7", **access)]).fence("n2", "off")

    assert answer.confirmed, answer.text
    assert plugs.journal == ["off n2"]


def test_a_hypervisor_over_ssh_is_asked_for_its_guests_and_resets_one(plugs: Plugs) -> None:
    with endpoints.hypervisor(plugs) as access:
        room = Room([device("host", "fence_virsh", **access)])
        answer = room.fence("n2")

    assert answer.confirmed, (answer.text, room.results)
    assert plugs.journal == ["off n2", "on n2"]


def test_a_host_that_has_lost_its_guest_does_not_start_it(plugs: Plugs) -> None:
    with endpoints.hypervisor(plugs) as access:
        room = Room([device("host", "fence_virsh", pcmk_host_list="n2", **access)])
        room.fence("n2", "off")
        room.fence("n2")

    assert plugs.journal == ["off n2"]
    assert [result.stdout.strip() for _, _, result in room.results] == [power.SWITCHED_OFF, power.WAS_OFF]


def test_a_guest_is_reset_on_whichever_host_it_runs(plugs: Plugs, tmp_path: Path) -> None:
    former = Plugs(tmp_path / "former", "n1")
    with endpoints.hypervisor(former) as first, endpoints.hypervisor(plugs) as second:
        hosts = ",".join(f"127.0.0.1:{each.pop('ipport')}" for each in (first, second))
        shutil.copy(f"{first['identity_file']}.pub", f"{second['identity_file']}.pub")
        login = {name: first[name] for name in ("username", "identity_file", "ssh_options")}
        room = Room([device("hosts", "fence_vigil_libvirt", hosts=hosts, pcmk_host_list="n2", **login)])
        answer = room.fence("n2")

    assert answer.confirmed, (answer.text, room.results)
    assert (former.journal, plugs.journal) == ([], ["off n2", "on n2"])


def test_where_the_first_level_fails_the_second_is_used(plugs: Plugs) -> None:
    with endpoints.bmc(plugs, "n2") as access, endpoints.snmp_switch(plugs, {2: "n2"}) as switch:
        strip = device("strip", "fence_apc_snmp", pcmk_host_map="n2:2", **switch)
        levels = [Level(1, ("bmc",), target="n2"), Level(2, ("strip",), target="n2")]
        room = Room([ipmi(access, password="outdated", pcmk_off_retries="1"), strip], levels)
        answer = room.fence("n2", "off")

    assert answer.confirmed, answer.text
    assert plugs.journal == ["off n2"]
    assert [(name, result.ok) for name, action, result in room.results if action == "off"] == [
        ("bmc", False),
        ("strip", True),
    ]
