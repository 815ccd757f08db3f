"""Moves the remote nodes of a Pacemaker cluster to Vigil.

In maintenance mode a cluster does not connect to remote nodes, so it cannot see what runs there. If it first connected
when maintenance ends, an unreachable machine would be taken for an empty one, and its services would start a second
time. So `attach` begins with a phase in which the cluster manages only the connections. All other resources stay in
maintenance. Each remote node then reports what it runs.
"""

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from lxml import etree

from crm.cib import xml
from crm.cib.connections import containers, remote_nodes
from crm.config import credentials
from crm.config.certificates import Role
from crm.shell.session import ShellError

MARK: Final = "vigil-takeover"
"""Beginning of the ids of all elements that exist only while the cluster connects."""


def names(cib: etree._Element) -> list[str]:
    """Return the remote nodes that have a connection of their own. Guests and bundles live inside a resource."""
    inside = containers(cib)
    return [name for name in remote_nodes(cib) if name not in inside]


def obstacles(cib: etree._Element) -> Iterator[str]:
    """Yield the remote nodes that cannot be taken over, with the reason."""
    for name, container in containers(cib).items():
        yield (
            f"{name} is a node inside {container}: a cluster connects to it only when it starts {container}, "
            f"which would interrupt its services. "
            f"Take {name} out of the configuration, and add it again after the takeover"
        )


def certificate(folder: Path, name: str) -> Path:
    """Return the file with the certificate of a remote node, in the folder of the takeover."""
    return folder / f"remote-{name}.pem"


def with_certificate(folder: Path) -> list[str]:
    """Return the remote nodes for which the folder has a certificate."""
    return sorted(path.stem.removeprefix("remote-") for path in folder.glob("remote-*.pem"))


def write_certificates(folder: Path, cib: etree._Element, keys: Path) -> None:
    """Write the certificate of each remote node. Existing ones stay, since the machine may have its copy already."""
    for name in names(cib):
        path = certificate(folder, name)
        if not path.exists():
            try:
                credentials.write(path, credentials.issue(keys, name, Role.REMOTE))
            except credentials.CredentialsError as error:
                raise ShellError(str(error)) from None


def connect(cib: etree._Element) -> None:
    """Let the cluster manage its connections to remote nodes, and nothing else."""
    _set_maintenance(cib, on=False)
    defaults = xml.ensure_section(cib, "rsc_defaults")
    _insert(defaults, MARK, "true")
    wanted = set(names(cib))
    for primitive in cib.iterfind("configuration/resources//primitive"):
        if primitive.get("id") in wanted:
            _insert(primitive, f"{MARK}-{primitive.get('id')}", "false")


def disconnect(cib: etree._Element) -> None:
    """Undo `connect`: everything is in maintenance again. Connections that were made stay."""
    for element in list(cib.iterfind("configuration//meta_attributes")):
        parent = element.getparent()
        if parent is not None and str(element.get("id")).startswith(MARK):
            parent.remove(element)
    _set_maintenance(cib, on=True)


def _insert(parent: etree._Element, identity: str, maintenance: str) -> None:
    """Insert the option `maintenance` with the highest score, so that it overrides other values."""
    if any(element.get("id") == identity for element in parent.iterfind("meta_attributes")):
        return
    element = etree.Element("meta_attributes", id=identity, score="INFINITY")
    etree.SubElement(element, "nvpair", id=f"{identity}-maintenance", name="maintenance", value=maintenance)
    parent.insert(0, element)


def _set_maintenance(cib: etree._Element, *, on: bool) -> None:
    for pair in cib.iterfind("configuration/crm_config/cluster_property_set/nvpair"):
        if pair.get("name") == "maintenance-mode":
            pair.set("value", "true" if on else "false")
