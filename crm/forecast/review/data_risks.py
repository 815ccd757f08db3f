"""Find configurations that will lose data or availability at the first failure.

Theory of operation. Each rule looks for one valid setting that causes no trouble until something fails. Examples:

- a device, address or virtual machine that two nodes use at once (`exclusive`)
- a data folder or port that two resources share (`collisions`)
- replicated data without a promoted instance (`replicated`)
- a node that no device can fence, or a resource without a monitor
- two halves of a cluster that both run the resources after losing contact

The rules only read the document, so that every commit can run them quickly.
"""

import time
from collections import Counter
from collections.abc import Iterator

from lxml import etree

from agents.common.durations import milliseconds
from crm.admin.commands.risks import Risk
from crm.admin.verbs.fence.fence_reach import not_fenceable, without_device
from crm.cib import claims, xml
from crm.cib.settings import Reader
from crm.forecast.review import exclusive
from crm.forecast.review.advice import Advice, some
from crm.forecast.review.collisions import collisions
from crm.forecast.review.replicated import replicated
from crm.forecast.review.values import value_of, values
from crm.policy.values import truthy


def risks(cib: etree._Element) -> list[Advice]:
    """Return all risks of a configuration."""
    return [
        *fencing_risks(cib),
        *_of_things(cib),
        *_cannot_migrate(cib),
        *_not_watched(cib),
        *_promoted_not_watched(cib),
        *_allowed_nowhere(cib),
        *_split_brain(cib),
    ]


def added(base: etree._Element, root: etree._Element) -> Iterator[Risk]:
    """Yield what an edit newly lets run twice, lets two resources destroy, or lets a planned switch lose.

    An earlier mistake counts for nothing, so that a person can still stop, rename or delete its resources.
    """
    if _placed(base) == _placed(root):
        return
    found = [each for each in _of_things(root) if each.endangers]
    new = _count(found) - _count(_of_things(base) if found else [])
    for each in found:
        if (each.code, each.endangers[0]) in new:
            yield Risk(each.risk, "", f"{each.element}: {each.message}.")


def _of_things(cib: etree._Element) -> list[Advice]:
    return [*exclusive.used_twice(cib), *collisions(cib), *replicated(cib)]


def _placed(cib: etree._Element) -> list[bytes]:
    sections = ("resources", "constraints", "rsc_defaults")
    return [xml.to_bytes(each) for name in sections for each in cib.iterfind(f"*/{name}")]


def _count(found: list[Advice]) -> Counter[tuple[str, str]]:
    return Counter((each.code, thing) for each in found for thing in each.endangers)


def fencing_risks(cib: etree._Element) -> list[Advice]:
    """Return advice about everything that would keep a lost node from being fenced.

    A rehearsal assumes that fencing works.
    """
    return [*_no_device(cib), *_stopped_devices(cib), *_not_fenced(cib)]


def _no_device(cib: etree._Element) -> Iterator[Advice]:
    kinds = {value_of(cib, each, "class") for each in cib.iterfind("configuration/resources//primitive")}
    if kinds - {"stonith"} and "stonith" not in kinds and without_device(cib):
        yield Advice(
            "no-fence-device",
            "cluster",
            "nothing is started: fencing is enabled, and there is no fence device; "
            "to choose a plug, a watchdog, IPMI or another way:  crm fencing setup",
        )


def _stopped_devices(cib: etree._Element) -> Iterator[Advice]:
    """Warn about stopped fence devices if no other device can fence."""
    devices = [
        each for each in cib.iterfind("configuration/resources//primitive") if value_of(cib, each, "class") == "stonith"
    ]
    if devices and without_device(cib):
        names = [str(each.get("id")) for each in devices]
        yield Advice(
            "devices-stopped",
            "cluster",
            f"{some(names)} {'is' if len(names) == 1 else 'are'} stopped, and no other device can fence: "
            f"if a node dies, what it ran starts nowhere else",
            f"crm resource start {names[0]}",
        )


def _not_fenced(cib: etree._Element) -> Iterator[Advice]:
    for node, devices in not_fenceable(cib, int(time.time())).items():
        yield Advice(
            "node-not-fenced",
            f"node {node}",
            f"no device can fence {node} ({devices}): if it dies, what it ran starts nowhere else; "
            "to choose a way to fence it:  crm fencing setup",
        )


def _not_watched(cib: etree._Element) -> Iterator[Advice]:
    """Warn about resources without a recurring monitor. All of them are in one piece of advice."""
    settings = Reader(cib)
    names = []
    for primitive in cib.iterfind("configuration/resources//primitive"):
        definition = settings.definition(primitive)
        operations = [*primitive.iterfind("operations/op"), *definition.iterfind("operations/op")]
        watched = any(
            op.get("name") == "monitor" and milliseconds(op.get("interval")) and truthy(op.get("enabled") or "true")
            for op in operations
        )
        if not watched and definition.get("class") != "stonith":
            names.append(str(primitive.get("id")))
    if names:
        element = f"primitive {names[0]}" if len(names) == 1 else "cluster"
        yield Advice(
            "not-watched",
            element,
            f"{some(names)} {'has' if len(names) == 1 else 'have'} no monitor: "
            f"if {'it dies' if len(names) == 1 else 'one dies'}, the cluster does not notice",
            f"crm configure monitor {names[0]} 30s" if len(names) == 1 else "",
        )


def _promoted_not_watched(cib: etree._Element) -> Iterator[Advice]:
    """Warn about promotable resources whose promoted instance is not monitored.

    A monitor without a role skips promoted instances.
    """
    for primitive in cib.iterfind("configuration/resources//primitive"):
        clone = next(primitive.iterancestors("clone", "master"), None)
        if clone is None or not (
            clone.tag == "master" or truthy(values(cib, clone, "meta_attributes").get("promotable"))
        ):
            continue
        template = cib.find(f"configuration/resources/template[@id='{primitive.get('template')}']")
        holders = [each for each in (primitive, template) if each is not None]
        monitors = [op for each in holders for op in each.iterfind("operations/op") if op.get("name") == "monitor"]
        roles = {(op.get("role") or "Started").lower() for op in monitors if milliseconds(op.get("interval"))}
        if roles and not roles & {"promoted", "master"}:
            name = primitive.get("id")
            yield Advice(
                "promoted-not-watched",
                f"primitive {name}",
                f"{name} has no monitor with role=Promoted: if the promoted instance dies, the cluster does not notice",
                f"crm configure monitor {name}:Promoted 11s",
            )


def _cannot_migrate(cib: etree._Element) -> Iterator[Advice]:
    """Warn about resources that should migrate live, although their agent cannot do it.

    The migration of an OCF agent fails, and then the resource restarts. Other classes get no migration.
    """
    for primitive in cib.iterfind("configuration/resources//primitive"):
        agent, name = value_of(cib, primitive, "type"), str(primitive.get("id"))
        service = value_of(cib, primitive, "class") in ("systemd", "lsb", "service")
        wanted = truthy(values(cib, primitive, "meta_attributes").get("allow-migrate"))
        if wanted and (service or claims.row_of(Reader(cib), primitive).migrates is False):
            effect = "it stops and starts instead" if service else "each move begins with a failure"
            yield Advice(
                "cannot-migrate",
                f"primitive {name}",
                f"{name} is to migrate live (allow-migrate), which {agent} cannot: {effect}",
                f"crm resource meta {name} delete allow-migrate",
            )


def _allowed_nowhere(cib: etree._Element) -> Iterator[Advice]:
    """Warn about resources that no location constraint allows anywhere in an opt-in cluster."""
    if Reader(cib).option("symmetric-cluster").is_true:
        return
    constraints = list(cib.iterfind("configuration/constraints/rsc_location"))
    if any(each.get("rsc-pattern") for each in constraints):
        return
    named = {each.get("rsc") for each in constraints} | {
        ref.get("id") for each in constraints for ref in each.iter("resource_ref")
    }
    named |= {ref.get("id") for tag in cib.iterfind("configuration/tags/tag") if tag.get("id") in named for ref in tag}
    without = [
        str(top.get("id"))
        for top in cib.iterfind("configuration/resources/*")
        if top.tag != "template"
        and value_of(cib, top, "class") != "stonith"
        and not named.intersection(
            value for each in top.iter() for value in (each.get("id"), each.get("template")) if value
        )
    ]
    if without:
        yield Advice(
            "allowed-nowhere",
            "cluster",
            f"symmetric-cluster is false, and no location constraint allows {some(without)} anywhere: they do not run",
            f"crm configure location {without[0]}-here {without[0]} 0: NODE",
        )


def _split_brain(cib: etree._Element) -> Iterator[Advice]:
    """Warn if both halves of a split cluster would run all resources, because quorum is ignored and fencing is off."""
    settings = Reader(cib)
    if settings.option("fencing-enabled").is_true or settings.option("no-quorum-policy").word != "ignore":
        return
    rows = (claims.row_of(settings, each) for each in cib.iterfind("configuration/resources//primitive"))
    # An import of keepalived holds no data, and VRRP has no quorum either. The warning comes with the first service.
    if len(cib.findall("configuration/nodes/node")) > 1 and any(each.holds_data for each in rows):
        yield Advice(
            "split-brain",
            "cluster",
            "fencing is off and no-quorum-policy is ignore: if the nodes lose contact, each one runs all resources, "
            "and data is written twice",
            "crm configure property no-quorum-policy=stop",
        )
