"""Finds the nodes of a configuration that are no members: remote nodes, guests inside resources, and containers of
bundles.
"""

import re
from collections.abc import Iterator
from typing import Final, cast

from lxml import etree

from crm.cib import xml
from crm.cib.model import RESOURCES
from crm.cib.settings import Reader, literal_meta

HOLDER: Final = "#held-by"
"""The transient attribute of a remote node that names the member that was connected to it last."""
UNREACHABLE: Final = "#unreachable"
"""The transient attribute of a remote node that was fenced or did not answer, until it is connected again."""
DELETED: Final = "#deleted"
"""The transient attribute of a remote machine that was deleted, but not released, before all members restarted."""
CONTAINER_KEY: Final = "/etc/pacemaker/authkey"
CONTAINER_COMMAND: Final = "/usr/sbin/pacemaker-remoted"
"""The command that Pacemaker runs in the containers of bundles. Like the key file, it is a part of their digests."""
MAX_REPLICAS: Final = 10_000
"""Maximum number of containers that are considered for one bundle. A typing error must not keep all nodes busy."""

Agent = tuple[str, str, str]
"""The class, the provider and the type of a resource."""
REMOTE_AGENT: Final = ("ocf", "pacemaker", "remote")

_GUESTS: Final = etree.XPath(".//primitive/meta_attributes/nvpair[@name='remote-node']/../..")


def remote_nodes(document: etree._Element) -> list[str]:
    """Return the names of all remote nodes.

    A remote node has the name of the resource that connects to it. The resource that contains a guest defines the
    guest's name. The containers of a bundle are numbered.
    """
    machines = [primitive.get("id", "") for primitive, agent in agents(document) if agent == REMOTE_AGENT]
    return [*machines, *containers(document)]


def agents(document: etree._Element) -> Iterator[tuple[etree._Element, Agent]]:
    """Yield each primitive with its agent, which its template may name."""
    section = xml.section(document, "resources")
    if section is None:
        return
    templates = {each.get("id"): _agent(each) for each in section.iterchildren("template")}
    for primitive in section.iter("primitive"):
        yield primitive, (templates and templates.get(primitive.get("template"))) or _agent(primitive)


def _agent(element: etree._Element) -> Agent:
    return element.get("class", ""), element.get("provider", ""), element.get("type", "")


def containers(document: etree._Element) -> dict[str, str]:
    """Return the resource in which each guest and each bundle node runs, as a dict with the nodes as keys."""
    section = xml.section(document, "resources")
    return ({} if section is None else _guests(section)) | _in_bundles(document)


def _guests(section: etree._Element) -> dict[str, str]:
    """Return the resource in which each guest runs, as a dict with the guests as keys."""
    hosts = cast("list[etree._Element]", _GUESTS(section))
    return {guest: str(primitive.get("id")) for primitive in hosts if (guest := guest_in(primitive))}


def _in_bundles(document: etree._Element) -> dict[str, str]:
    """Return the container of each bundle node, as a dict with the nodes as keys.

    As in Pacemaker, a node gets another name if a resource has its name already.
    """
    section = xml.section(document, "resources")
    bundles = [] if section is None else list(section.iterchildren("bundle"))
    taken = {each.get("id") for each in section.iter(*RESOURCES)} if section is not None and bundles else set()
    found: dict[str, str] = {}
    for bundle in bundles:
        identity, engine = bundle.get("id"), "docker" if bundle.find("docker") is not None else "podman"
        for number in range(_replicas(bundle)):
            name = f"{identity}-{number}"
            if name in taken:
                name = f"pcmk-internal-{bundle.findall('primitive')[0].get('id')}-remote-{number}"
            found[name] = f"{identity}-{engine}-{number}"
    return found


def is_of_bundle(bundle: str, resource: str) -> bool:
    """Return whether a resource was created for a bundle: a container, its address, or the connection into it."""
    return re.fullmatch(rf"{re.escape(bundle)}-(?:(?:docker-|podman-)?\d+|ip-[\d.]+)", resource) is not None


def _replicas(bundle: etree._Element) -> int:
    """Return the number of containers that have a node inside, up to `MAX_REPLICAS`.

    0 for a bundle without a resource of its own.
    """
    engine = bundle.find("docker") if bundle.find("docker") is not None else bundle.find("podman")
    if engine is None or bundle.find("primitive") is None:
        return 0
    wanted = engine.get("replicas") or engine.get("promoted-max") or engine.get("masters") or ""
    return min(max(1, int(wanted[:9])), MAX_REPLICAS) if wanted.isdecimal() else 1


def address(document: etree._Element, name: str) -> str:
    """Return the configured address of a remote node or guest, or its name if no address is configured."""
    for primitive, definitions in primitives(document):
        if any(map(is_remote, definitions)) and primitive.get("id") == name:
            given = Reader(document).parameters(primitive)
            return given.get("server") or given.get("addr") or name
        if guest_in(primitive) == name:
            return literal_meta(primitive).get("remote-addr") or name
    return name


def guest_in(primitive: etree._Element) -> str | None:
    """Return the name of the guest that a resource contains; None without one.

    As in Pacemaker only the resource itself can name a guest, not its template.
    """
    return literal_meta(primitive).get("remote-node")


def primitives(document: etree._Element) -> Iterator[tuple[etree._Element, list[etree._Element]]]:
    """Yield each primitive with the elements that define it: itself and its template."""
    section = xml.section(document, "resources")
    if section is None:
        return
    templates = {each.get("id"): each for each in section.iterchildren("template")}
    for primitive in section.iter("primitive"):
        template = templates.get(primitive.get("template"))
        yield primitive, [primitive] if template is None else [primitive, template]


def is_remote(element: etree._Element) -> bool:
    """Return whether a primitive or template uses the agent that connects to remote nodes."""
    return _agent(element) == REMOTE_AGENT
