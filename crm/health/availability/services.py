"""Reads what the availability record needs of the configuration. It costs far less than a decision."""

from dataclasses import dataclass

from lxml import etree

from crm.cib import nvpairs
from crm.cib.settings import Reader


@dataclass(frozen=True, slots=True)
class Services:
    """The configured primitives and bundles. No monitor checks what is `unwatched`, because it is in maintenance."""

    primitives: frozenset[str] = frozenset()
    bundles: tuple[str, ...] = ()
    promotable: frozenset[str] = frozenset()
    all_unwatched: bool = False
    unwatched: frozenset[str] = frozenset()
    unwatched_nodes: frozenset[str] = frozenset()
    scheduled: bool = False
    """Whether a rule can begin or end a maintenance without a change of the CIB."""

    def configured(self, name: str) -> str:
        """Return a primitive's own id, or the bundle of a part such as `web-podman-0`. Empty for other names."""
        if name in self.primitives:
            return name
        return max((each for each in self.bundles if is_part(name, each)), key=len, default="")


def is_part(name: str, bundle: str) -> bool:
    """Return whether a bundle gives this name to a container, an address or a connection."""
    rest = name.removeprefix(f"{bundle}-")
    return rest != name and (rest.isdecimal() or rest.startswith(("docker-", "podman-", "rkt-", "ip-")))


def read(document: etree._Element, now_s: int) -> Services:
    """Return the services of a CIB."""
    settings = Reader(document, now_s)
    tops = list(document.iterfind("configuration/resources/*"))
    switches = [
        pair
        for section in ("configuration", "status/node_state/transient_attributes")
        for pair in _found(document, f"{section}//nvpair[starts-with(@name, 'maintenance')]")
    ]
    # Most clusters have no such pair, or only the cluster's own, and need no look at each resource and node.
    some = any(pair.get("name") == "maintenance" for pair in switches)
    resources = (each for top in tops if some for each in top.iter("primitive", "bundle"))
    nodes = {each.get("uname", "") for each in _found(document, "configuration/nodes/node | status/node_state") if some}
    return Services(
        primitives=frozenset(each.get("id", "") for top in tops for each in top.iter("primitive")),
        bundles=tuple(top.get("id", "") for top in tops if top.tag == "bundle"),
        promotable=frozenset(
            each.get("id", "") for top in tops if _is_promotable(top, settings) for each in top.iter("primitive")
        ),
        all_unwatched=settings.option("maintenance-mode").is_true,
        unwatched=frozenset(each.get("id", "") for each in resources if settings.meta(each, "maintenance").is_true),
        unwatched_nodes=frozenset(name for name in nodes if settings.attribute(name, "maintenance").is_true),
        scheduled=not all(map(nvpairs.is_plain, switches)),
    )


def _found(document: etree._Element, path: str) -> list[etree._Element]:
    found = document.xpath(path)
    return [each for each in found if etree.iselement(each)] if isinstance(found, list) else []


def _is_promotable(top: etree._Element, settings: Reader) -> bool:
    if top.tag == "bundle":
        return any(each.get("promoted-max", each.get("masters", "0")) != "0" for each in top.iterchildren("*"))
    return settings.is_promotable(top)
