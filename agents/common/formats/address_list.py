"""Reads where the agents for addresses put them. `addresses.awk` checks the list of ocf:vigil:Addresses."""

import os
from collections.abc import Mapping
from typing import NamedTuple

from agents.common.code_root import CODE_ROOT
from agents.common.process import programs


class Placed(NamedTuple):
    """An address as it is written. With a virtual hardware address, `nic` is the parent. "": the agent chooses."""

    ip: str
    nic: str
    vmac: str


def mistake(addresses: str) -> str:
    """Return the first mistake that ocf:vigil:Addresses finds in a list; "" if there is none, or no awk to ask."""
    given = {"PATH": os.defpath, "OCF_RESKEY_addresses": addresses, "USUAL_NIC": "nic"}
    command = ("awk", "-f", str(CODE_ROOT / "agents/common/shell/addresses.awk"), os.devnull)
    return programs.try_output(command, env=given).partition("\n")[0].removeprefix("=")


def read(parameters: Mapping[str, str]) -> list[Placed]:
    """Return the addresses in the parameters of ocf:vigil:IPaddr or ocf:vigil:Addresses."""
    usual = parameters.get("nic", "")
    if "ip" in parameters:
        return [Placed(parameters["ip"], usual, parameters.get("vmac", ""))]
    fields = (word.split(",") for word in parameters.get("vmacs", "").split())
    virtual = {each[0]: (each[1], each[2]) for each in fields if len(each) == 3}
    found = []
    for address, *options in (word.split(",") for word in parameters.get("addresses", "").split()):
        nic = next((each.removeprefix("dev=") for each in options if each.startswith("dev=")), usual)
        found.append(Placed(address.partition("/")[0], *virtual.get(nic, (nic, ""))))
    return found
