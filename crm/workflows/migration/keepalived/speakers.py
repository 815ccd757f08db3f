"""Reads a change-over from a CIB, and switches VRRP on and off in it. There is no I/O."""

from collections.abc import Iterator
from ipaddress import ip_address

from lxml import etree

from agents.common.formats import address_list
from agents.common.net.local_addresses import Address
from agents.network.vrrp.router import BESIDE_KEEPALIVED, State
from agents.network.vrrp.settings import scoped
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib.settings import Reader
from crm.workflows.migration.keepalived.folder import ChangeOver


def resources(cib: etree._Element, agent: str, node: str = "") -> dict[str, dict[str, str]]:
    """Return the parameters on a node of each resource with this agent of ours."""
    reader = Reader(cib)
    found = cib.iterfind(f"configuration/resources//primitive[@provider='vigil'][@type='{agent}']")
    return {each.get("id", ""): reader.parameters(each, node) for each in found}


def placed(cib: etree._Element, node: str) -> dict[str, address_list.Placed]:
    """Return all addresses by their resource. Those of a list have the key `RESOURCE/POSITION`."""
    found = {
        name: each for name, values in resources(cib, "IPaddr", node).items() for each in address_list.read(values)
    }
    for name, values in resources(cib, "Addresses", node).items():
        found |= {f"{name}/{at}": each for at, each in enumerate(address_list.read(values))}
    return found


def resource_of(key: str) -> str:
    """Return the resource for a key of `placed`."""
    return key.partition("/")[0]


def addresses(cib: etree._Element, node: str) -> dict[str, Address]:
    """Return the addresses with the keys of `placed`. A link-local address has its interface."""
    return {key: scoped(ip_address(each.ip), each.nic) for key, each in placed(cib, node).items()}


def switch_on(configuration: Configuration, change: ChangeOver) -> None:
    configuration.apply(parse("\n".join(change.statements)), Mode.UPDATE)


def switch_off(configuration: Configuration, change: ChangeOver) -> None:
    names = (each.identity for each in parse("\n".join(change.statements)))
    configuration.delete([name for name in names if configuration.find(name)])


def states(cib: etree._Element, node: str) -> dict[str, str]:
    """Return the state of each speaker that may run on a node; "" if it has told none."""
    reader = Reader(cib)
    told = next((reader.transient(each) for each in cib.iterfind("status/node_state") if each.get("uname") == node), {})
    constraints = {each.get("id") for each in cib.iterfind("configuration/constraints/*")}
    return {
        name: told.get(values.get("attribute", ""), "")
        for name, values in resources(cib, "VRRP", node).items()
        if f"{name}-not-on-{node}" not in constraints
    }


def has_changed(cib: etree._Element, node: str) -> bool:
    """Return whether all speakers of a node run, and find no keepalived there."""
    return all(state and state not in BESIDE_KEEPALIVED for state in states(cib, node).values())


def unelected(cib: etree._Element, nodes: list[str]) -> list[str]:
    """Return the speakers that have won on none of the nodes. A machine outside the cluster may be their master."""
    won = {name for node in nodes for name, state in states(cib, node).items() if state in (State.MASTER, State.READY)}
    return [name for name in resources(cib, "VRRP") if name not in won]


def virtual_macs(cib: etree._Element, node: str) -> dict[tuple[str, str], list[Address]]:
    """Return the addresses that have a virtual hardware address, by their interface and that address."""
    found: dict[tuple[str, str], list[Address]] = {}
    for each in placed(cib, node).values():
        if each.vmac:
            found.setdefault((each.nic, each.vmac), []).append(ip_address(each.ip))
    return found


def doubts_about_leaving(cib: etree._Element, imported: etree._Element, node: str = "") -> Iterator[str]:
    """Yield what has changed since the import, so that keepalived cannot simply take a node's place."""
    reader = Reader(cib)
    if reader.option("fencing-enabled").is_true or reader.option("no-quorum-policy").word != "ignore":
        yield "fencing or quorum is on, so the other nodes may fence this one, or stop their addresses"
    now, then = ({each.get("id", "") for each in root.iter("primitive")} for root in (cib, imported))
    if added := now - then:
        yield f"keepalived will not run what was added since the import: {', '.join(sorted(added))}"
    ours, theirs = (
        {(resource_of(key), each.ip) for key, each in placed(root, node).items()} for root in (cib, imported)
    )
    for name in sorted({name for name, _ in ours ^ theirs} & now & then):
        yield f"{name} has another address than in keepalived.conf"
