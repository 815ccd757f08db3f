"""Read and set single values of a configuration by name, for `configure set`, `get_property` and `default-timeouts`."""

from collections.abc import Collection
from typing import Final

from lxml import etree

from agents.common.durations import milliseconds
from crm.admin.editing.catalogue import Catalogue, UnknownAgentError, agent_of
from crm.admin.editing.configuration import Configuration, ConfigurationError
from crm.admin.editing.grammar.attributes import OPERATION_ATTRIBUTES
from crm.admin.verbs import lifecycle
from crm.cib import nvpairs, options
from crm.cib.lenient import truthy
from crm.cib.settings import Reader
from crm.cib.settling import settle

_SETS: Final = ("instance_attributes", "meta_attributes", "utilization")
_ONCE: Final = ("start", "stop", "promote", "demote", "migrate_to", "migrate_from")
"""Operations that run once, not at an interval."""


def set_value(configuration: Configuration, path: str, value: str) -> str:
    """Set an attribute, and return its old value.

    `path` is `ID.NAME`, `ID.OPERATION.NAME` or `ID.OPERATION.INTERVAL.NAME`. The attribute must exist, except that of
    an operation. An operation that runs once may be new: it runs with default values until one is set.
    """
    named = {name: each for each in configuration.objects() for name in (each.identity, each.element.get("uname", ""))}
    owner = max((name for name in named if name and path.startswith(f"{name}.")), key=len, default="")
    item = named.get(owner) if owner else None
    if item is None:
        raise ConfigurationError(
            [f"{path!r} names no attribute; expected ID.NAME, such as vip.ip or web.monitor.timeout"]
        )
    name = path[len(owner) + 1 :]
    found = [pair for pair in _pairs(item.element) if pair.get("name") in options.spellings(name, _kind(pair))]
    if found:
        before = found[0].get("value", "")
        for pair in found:
            pair.set("value", value)
        settle(configuration.root, found)
        return before
    operation, _, rest = name.partition(".")
    interval, _, attribute = rest.rpartition(".")
    operations = _operations(item.element, operation, interval)
    is_new = not operations and not _operations(item.element, operation, "") and milliseconds(interval or "0") == 0
    if is_new and attribute and operation in _ONCE and item.element.tag in ("primitive", "template"):
        operations = [_new_operation(configuration, item.element, operation)]
    if len(operations) > 1:
        each = ", ".join(f"{item.identity}.{operation}.{op.get('interval')}.{attribute}" for op in operations)
        raise ConfigurationError([f"{item.identity} has several operations {operation}; expected one of {each}"])
    if not operations or not attribute:
        raise ConfigurationError(
            [f"{item.identity} has no attribute {name!r}; one that is new: crm resource param or meta"]
        )
    op = operations[0]
    if attribute in OPERATION_ATTRIBUTES:
        before = op.get(attribute, "")
        op.set(attribute, value)
        return before
    known = nvpairs.pairs(op, nvpairs.PARAMETERS, attribute)
    before = known[0].get("value", "") if known else ""
    nvpairs.put(configuration.root, op, nvpairs.PARAMETERS, attribute, value)
    return before


def _operations(element: etree._Element, name: str, interval: str) -> list[etree._Element]:
    """Return the operations with this name and interval; an empty interval stands for any.

    10, 10s and 10000ms are the same interval. As in crmsh, the interval in the id of an operation counts, too: the id
    stays when the interval changes.
    """
    named = [op for op in element.iterfind("operations/op") if op.get("name") == name]
    if not interval:
        return named
    wanted = milliseconds(interval)
    found = [
        op
        for op in named
        if op.get("interval") == interval or (wanted is not None and milliseconds(op.get("interval", "0")) == wanted)
    ]
    return found or [op for op in named if op.get("id") == f"{element.get('id')}-{name}-{interval}"]


def _kind(pair: etree._Element) -> str:
    return str(next(pair.iterancestors()).tag)


def _pairs(element: etree._Element) -> list[etree._Element]:
    holders = [element, *element.iterchildren(*_SETS)]
    return [pair for holder in holders for pair in holder.iterchildren("nvpair")]


def property_value(configuration: Configuration, name: str) -> str:
    """Return a cluster option by any of its names, or its default.

    Raise ConfigurationError if there is no such option.
    """
    option = options.known(options.CLUSTER_PROPERTIES, name)
    found = Reader(configuration.root).option(name if option is None else option.name)
    if option is None and found.given is None:
        raise ConfigurationError([f"there is no option {name!r} of the cluster; crm options property prints all"])
    return found.text


def as_truth(value: str) -> str:
    return "true" if truthy(value) else "false"


def _add_missing(configuration: Configuration, element: etree._Element, advised: Collection[str]) -> None:
    """Add the operations that run without being configured, so that they get a timeout, too."""
    for name in ("start", "stop", *(each for each in ("promote", "demote") if each in advised)):
        if not any(op.get("name") == name for op in element.iterfind("operations/op")):
            _new_operation(configuration, element, name)


def _new_operation(configuration: Configuration, element: etree._Element, name: str) -> etree._Element:
    """Add an operation that runs once, and return it."""
    holder = element.find("operations")
    if holder is None:
        holder = etree.SubElement(element, "operations")
    identity = nvpairs.free_id(configuration.root, f"{element.get('id')}-{name}-0")
    return etree.SubElement(holder, "op", id=identity, name=name, interval="0")


def default_timeouts(configuration: Configuration, identities: list[str], catalogue: Catalogue) -> list[str]:
    """Set the timeouts of operations to the values that their agents advise. Return the changes."""
    done: list[str] = []
    for identity in identities:
        element = lifecycle.resource_in(configuration.root, identity)
        agent = agent_of(element.get("class", ""), element.get("provider", ""), element.get("type", ""))
        if element.tag != "primitive" or agent is None:
            raise ConfigurationError([f"{identity} has no agent of its own that could advise timeouts"])
        try:
            actions = catalogue.describe(agent).actions
        except UnknownAgentError as error:
            raise ConfigurationError([str(error)]) from None
        _add_missing(configuration, element, [each.name for each in actions])
        for op in element.iterfind("operations/op"):
            advised = [each for each in actions if each.name == op.get("name") and each.timeout_ms]
            if not advised:
                continue
            interval_ms = milliseconds(op.get("interval"))
            chosen = next((each for each in advised if each.interval_ms == interval_ms), advised[0])
            if chosen.timeout_ms and chosen.timeout_ms != milliseconds(op.get("timeout")):
                whole = chosen.timeout_ms % 1000 == 0
                op.set("timeout", f"{chosen.timeout_ms // 1000}s" if whole else f"{chosen.timeout_ms}ms")
                done.append(f"{identity}: {op.get('name')} {op.get('timeout')}")
    return done
