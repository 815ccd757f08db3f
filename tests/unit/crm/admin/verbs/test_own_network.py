"""A node whose own interface is off says so, and does not call all others lost."""

from typing import Any

import pytest

from crm.health.status.own_network import trouble


def interface(name: str, address: str, *flags: str) -> dict[str, Any]:
    return {"ifname": name, "flags": list(flags), "addr_info": [{"local": address}]}


WORKS = interface("eth0", "10.0.0.1", "UP", "LOWER_UP")


@pytest.mark.parametrize(
    ("found", "words", "command"),
    [
        (interface("eth0", "10.0.0.1", "BROADCAST"), "eth0, which has the address 10.0.0.1, is switched off", "ip link set eth0 up"),
        (interface("ens3", "fd00::1", "UP", "NO-CARRIER"), "ens3 has no connection", "ip link show ens3"),
        (interface("eth0", "10.0.9.1", "UP", "LOWER_UP"), "no network interface has the address", "ip address"),
    ],
)  # fmt: skip
def test_the_fact_and_the_repair_are_named(found: dict[str, Any], words: str, command: str) -> None:
    address = "fd00::1" if found["ifname"] == "ens3" else "10.0.0.1"
    told = trouble([found], [address], failing=True)
    assert told is not None
    assert words in told.text
    assert told.command == command


def test_one_link_that_works_is_enough() -> None:
    off = interface("eth1", "10.1.0.1")
    assert trouble([WORKS, off], ["10.0.0.1", "10.1.0.1"], failing=True) is None
    assert trouble([WORKS], ["10.0.0.1"], failing=True) is None


def test_the_address_of_another_machine_is_no_trouble_here() -> None:
    """A remote node shows the status of the member that it is connected to."""
    assert trouble([WORKS], ["10.0.0.9"], failing=False) is None
