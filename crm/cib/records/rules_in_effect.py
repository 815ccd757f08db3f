"""Records which rules about the time hold on the DC's clock, for the parts of the cluster that have no clock.

Theory of operation. The policy engine evaluates rules at the DC's time. The controllers, interlocks and fencers of all
members must use the same values, whatever their own clocks and time zones say. So before each decision, the DC compares
the cluster option `rules-in-effect` with the sets whose rule holds, and corrects it. The change is delivered before the
orders of that decision. `Reader.agreed` reads the record.

The record is a change of the configuration. It lists only sets that the daemons read,
and most clusters never have one.

The access control lists must hold from the moment of a commit, and without a DC. So `enable-acl` cannot have a rule.
The node that gets a request checks this. Members cannot: older ones would apply what newer ones refuse.
"""

from collections.abc import Iterator
from typing import Final

from lxml import etree

from crm.cib import nvpairs, operations, xml
from crm.cib.nvpairs import FIRST_OPTIONS, META, OPTIONS, PARAMETERS
from crm.cib.nvsets import NvSet, ordered_sets
from crm.cib.operation_types import Kind, Operation
from crm.cib.options import ENABLE_ACL, OF_THE_ENGINE, RULES_IN_EFFECT
from crm.cib.report import ReportItem, Severity
from crm.cib.settings import Reader

NONE: Final = "#none"
"""The record if there are such rules, and none of them holds."""
_META_OF_DAEMONS: Final = frozenset(("globally-unique", "clone-node-max", "priority"))
"""The meta-attributes that the daemons read of any resource."""
_RECORD: Final = f"/cib/configuration/crm_config//nvpair[@name='{RULES_IN_EFFECT}']"


def correction(document: etree._Element, now: int) -> Operation | None:
    """Return the change that makes the record true for a time; None if it is true already."""
    reader = Reader(document, now)
    wanted = _record(reader)
    if wanted == reader.recorded_rules():
        return None
    old = document.getroottree().xpath(_RECORD)
    steps = [Operation(Kind.DELETE, xpath=_RECORD, all_matches=True)] if old else []
    if wanted:
        section = etree.Element("crm_config")
        holder = etree.SubElement(section, OPTIONS, id=FIRST_OPTIONS)
        identity = f"{FIRST_OPTIONS}-{RULES_IN_EFFECT}" if old else nvpairs.pair_id(document, holder, RULES_IN_EFFECT)
        etree.SubElement(holder, "nvpair", id=identity, name=RULES_IN_EFFECT, value=wanted)
        steps.append(Operation(Kind.MODIFY, xml=xml.to_text(section), scope="crm_config", allow_create=True))
    return Operation(Kind.TRANSACTION, steps=tuple(steps)) if steps else None


def brought_by(document: etree._Element, operation: Operation) -> list[ReportItem]:
    """Return an error for each set in which an operation would put `enable-acl` under a rule."""
    after = operations.trial(document, operation) if _may_bring_one(document, operation) else None
    if after is None:
        return []
    before = {each.id for each in _ruled_lists(document)}
    text = f"{ENABLE_ACL} cannot depend on a rule; expected it in a set without one, such as {FIRST_OPTIONS}"
    return [
        ReportItem(Severity.ERROR, "wrong-value", xml.describe(each.element), text, ENABLE_ACL)
        for each in _ruled_lists(after)
        if each.id not in before
    ]


def _ruled_lists(document: etree._Element) -> list[NvSet]:
    return [each for each in Reader(document).option_sets() if each.rule is not None and ENABLE_ACL in dict(each.pairs)]


def _may_bring_one(document: etree._Element, operation: Operation) -> bool:
    """Return whether a change may concern `enable-acl` and a rule. Other changes need no slow trial on a copy."""
    change = " ".join(f"{step.scope} {step.xpath} {step.xml}" for step in (operation, *operation.steps))
    section = xml.section(document, "crm_config")
    present = "" if section is None else xml.to_text(section, pretty=False)
    names = ("crm_config", OPTIONS, ENABLE_ACL, *(each.get("id") for each in xml.elements(section)))
    both = change + present
    return "<rule" in both and (ENABLE_ACL in both or "id-ref" in both) and any(n and n in change for n in names)


def _record(reader: Reader) -> str:
    """Return the ids of the sets whose rule about the time holds. Empty if the daemons read no set with such a rule."""
    configuration = xml.section(reader.document, xml.CONFIGURATION)
    if configuration is None or next(configuration.iter("date_expression"), None) is None:
        return ""
    timed = [(each, of) for each, of in _of_daemons(reader) if each.rule is not None and reader.is_timed(each.rule)]
    holding = sorted({each.id for each, resource in timed if reader.applies(each, resource)})
    return " ".join(holding) or (NONE if timed else "")


def _of_daemons(reader: Reader) -> Iterator[tuple[NvSet, etree._Element | None]]:
    """Yield the sets that the daemons read, each with the fence device for which they read it."""
    for each in reader.option_sets():
        if not OF_THE_ENGINE.issuperset(dict(each.pairs)):
            yield each, None
    resources = xml.section(reader.document, "resources")
    sections = (each for each in (resources, xml.section(reader.document, "rsc_defaults")) if each is not None)
    holders = [holder for section in sections for rule in section.iter("rule") for holder in rule.iterancestors(META)]
    for each in ordered_sets(holders, reader.resolve):
        if not _META_OF_DAEMONS.isdisjoint(dict(each.pairs)):
            yield each, None
    for primitive in () if resources is None else resources.iter("primitive"):
        if reader.definition(primitive).get("class") == "stonith":
            yield from ((each, primitive) for each in reader.inherited(primitive, PARAMETERS))
            metas = reader.inherited(primitive, META)
            yield from ((each, primitive) for each in metas if {"target-role", "provides"} & dict(each.pairs).keys())
