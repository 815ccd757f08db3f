"""Reads the file in which a running keepalived describes itself (keepalived(8): SIGUSR1). There is no I/O.

keepalived.conf(5) does not promise its format. So an instance without a state or an id is an error, and never a backup.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Final

from agents.common.net.local_addresses import Address

MASTER, BACKUP, FAULT = "MASTER", "BACKUP", "FAULT"
TOPOLOGY: Final = "VRRP Topology"
USUAL_TABLE: Final = "keepalived"
_SECTION: Final = re.compile(r"^-+< (.+?) >-+$", re.MULTILINE)
_LIST: Final = re.compile(r"^( +)Virtual IP\b.*\n((?:\1 +\S.*\n)*)", re.MULTILINE)
_ADDRESS: Final = re.compile(r"^ +([0-9a-fA-F:.]+)(?:/\d+)? (?:.* )?dev (\S+)", re.MULTILINE)
_SIGNS: Final = re.compile(
    r"^ +(?:auth.*hmac|[^=\n]*hmac[^=\n]*=)(?!.*\b(?:none|no|off|false|disabled)$)", re.MULTILINE | re.IGNORECASE
)
"""A setting about auth_hmac that is not off. No dump of keepalived 2.4 has been seen, so the pattern is wide."""


@dataclass(frozen=True, slots=True)
class Router:
    """An instance. `priority` includes the weights. `addresses` have their interfaces; for `use_vmac`, the parent.

    `signs`: it seems to use auth_hmac.
    """

    name: str
    id: int
    nic: str
    state: str
    priority: int | None
    addresses: tuple[tuple[Address, str], ...]
    signs: bool = False


@dataclass(frozen=True, slots=True)
class Running:
    """What keepalived does. `scripts`: by name, whether each script that it runs succeeds.

    `table`: the name of its filter in nftables.
    """

    routers: tuple[Router, ...]
    scripts: Mapping[str, bool]
    table: str = USUAL_TABLE


def read(text: str) -> Running:
    """Return the content of keepalived.data. Raise ValueError with what is missing."""
    parts = _SECTION.split(text)
    sections = dict(zip(parts[1::2], parts[2::2], strict=True))
    if TOPOLOGY not in sections:
        raise ValueError(f"expected a section {TOPOLOGY!r}")
    routers = tuple(_router(name, entry) for name, entry in _entries(sections[TOPOLOGY], "VRRP Instance"))
    results = (
        (name, _value(each, "Status")) for name, each in _entries(sections.get("VRRP Scripts", ""), "VRRP Script")
    )
    scripts = {name: status == "GOOD" for name, status in results if status in ("GOOD", "BAD")}
    return Running(routers, scripts, _value(text, "nftables table name") or USUAL_TABLE)


def _entries(section: str, title: str) -> Iterator[tuple[str, str]]:
    parts = re.split(rf"^ {title} = (.*)$", section, flags=re.MULTILINE)
    return zip(parts[1::2], parts[2::2], strict=True)


def _value(entry: str, name: str) -> str:
    found = re.search(rf"^ +{name} = (.*)$", entry, re.MULTILINE)
    return found[1].strip() if found else ""


def _router(name: str, entry: str) -> Router:
    state, number, priority = (_value(entry, each) for each in ("State", "Virtual Router ID", "Effective priority"))
    if not state or not number.isdecimal():
        raise ValueError(f"expected 'State' and 'Virtual Router ID' for the instance {name}")
    own, *rest = _value(entry, "Interface").split(", ")
    nic = next((each.split()[-1] for each in rest if " on " in each), own if " " not in own else "")
    listed = "".join(each[2] for each in _LIST.finditer(entry))
    addresses = ((ip_address(address), device.rpartition("@")[2]) for address, device in _ADDRESS.findall(listed))
    return Router(
        name=name,
        id=int(number),
        nic=nic,
        state=state,
        priority=int(priority) if priority.isdecimal() else None,
        addresses=tuple((address, nic if device == own else device) for address, device in addresses),
        signs=bool(_SIGNS.search(entry)),
    )
