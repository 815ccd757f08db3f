"""Finds out why a service could not use an address: no resource sets it, or the resource that sets it starts later."""

import re
from typing import Final

from lxml import etree

from crm.admin.commands.values import SetValue
from crm.cib import addresses
from crm.cib.claims import spell_address
from crm.cib.settings import Reader
from crm.health.remedy import Layout, Step

_NOT_HERE: Final = "cannot assign requested address"
_NO_NETWORK: Final = "unable to find nic"
_ADDRESS: Final = re.compile(r"(?<![\d.])((?:\d{1,3}\.){3}\d{1,3})(?![\d.])|\[([0-9a-f:]*:[0-9a-f:]+)\]", re.IGNORECASE)


def missing_address(entry: etree._Element) -> str:
    """Return the repair if an operation failed because its node does not have the needed address; "" otherwise.

    `entry`: the failed operation, an `lrm_rsc_op`.
    """
    reason = entry.get("exit-reason") or ""
    history = entry.getparent()
    name = ((history.get("id") if history is not None else "") or "").partition(":")[0]
    if _NO_NETWORK in reason.lower():
        return _in_no_network(entry, name)
    if _NOT_HERE not in reason.lower():
        return ""
    found = _ADDRESS.search(reason)
    address = spell_address(next(filter(None, found.groups()), "")) if found else ""
    cib = entry.getroottree().getroot()
    settings = Reader(cib)
    setters = {
        value: setter
        for setter in cib.iterfind("configuration/resources//primitive")
        for value in addresses.all_set_by(settings, setter)
    }
    if address not in setters:
        return _set_by_none(name, address, setters)
    setter = setters[address]
    members = [str(each.get("id")) for each in setter.itersiblings("primitive", preceding=False)]
    group = setter.getparent()
    if group is not None and group.tag == "group" and name in members:
        return Step(f"{setter.get('id')} sets {address}: ip address shows whether it is there")
    return Step(f"let {name} start after {setter.get('id')}, which sets {address} (group, order)")


def _in_no_network(entry: etree._Element, name: str) -> str:
    """Return the repair if the address of a resource fits no network of its node. Netmask and address may be wrong."""
    settings = Reader(entry)
    primitive = settings.resolve("primitive", name)
    given = {} if primitive is None else settings.parameters(primitive)
    mask = given.get("cidr_netmask")
    if not given.get("ip") or not mask:
        return ""
    return Step(
        f"no interface there has the network of {given['ip'].partition('/')[0]}/{mask}: "
        f"compare it with the output of ip address. "
        "If the netmask is wrong",
        SetValue(name, "param", "cidr_netmask", "NUMBER"),
        layout=Layout.CLOSE,
    )


def _set_by_none(name: str, address: str, setters: dict[str, etree._Element]) -> str:
    have = " and ".join(f"{setter.get('id')} has {value}" for value, setter in list(setters.items())[:2])
    return Step(
        f"no resource sets {address or 'this address'}{f'; {have}' if have else ''}: "
        f"compare the address in the settings of {name}, "
        "and its name in /etc/hosts"
    )
