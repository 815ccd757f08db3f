"""Implement `crm resource trace` and `untrace` as edits of a configuration.

They set the parameter `trace_ra` of operations.
"""

from collections.abc import Iterator
from typing import Final

from lxml import etree

from crm.admin.editing.configuration import Configuration, ConfigurationError
from crm.admin.verbs import lifecycle
from crm.cib import nvpairs
from crm.cib.dates import parse_interval_ms
from crm.cib.digest import TRACING

ALWAYS: Final = ("start", "stop")
OF_PROMOTABLE: Final = ("promote", "demote")


def trace(
    configuration: Configuration, identity: str, operation: str | None, interval: str | None, folder: str
) -> list[str]:
    """Turn tracing on in the wanted operations, and return their names.

    Operations that run without being configured are added.
    """
    done: list[str] = []
    for primitive in _primitives(configuration, identity):
        operations = [
            *_configured(primitive, operation, interval),
            *_added(configuration, primitive, operation, interval),
        ]
        if not operations:
            every = "" if interval is None else f" with interval {interval}"
            raise ConfigurationError([f"{primitive.get('id')} has no operation {operation}{every}"])
        for op in operations:
            nvpairs.put(configuration.root, op, nvpairs.PARAMETERS, "trace_ra", "1")
            if folder:
                nvpairs.put(configuration.root, op, nvpairs.PARAMETERS, "trace_dir", folder)
            done.append(_name(op))
    return list(dict.fromkeys(done))


def untrace(configuration: Configuration, identity: str, operation: str | None, interval: str | None) -> list[str]:
    """Turn tracing off, and remove operations that exist only for tracing. Return the names of the operations."""
    done: list[str] = []
    for primitive in _primitives(configuration, identity):
        for op in list(_configured(primitive, operation, interval)):
            found = [pair for name in TRACING for pair in nvpairs.pairs(op, nvpairs.PARAMETERS, name)]
            if found:
                nvpairs.take(found)
                done.append(_name(op))
                _drop_if_plain(op)
    return list(dict.fromkeys(done))


def _primitives(configuration: Configuration, identity: str) -> list[etree._Element]:
    found = list(lifecycle.resource_in(configuration.root, identity).iter("primitive"))
    wrong = [each.get("id", "") for each in found if each.get("class") not in ("ocf", None)]
    if wrong:
        raise ConfigurationError([f"{name} has no OCF agent; only those can be traced" for name in wrong])
    return found


def _configured(primitive: etree._Element, operation: str | None, interval: str | None) -> Iterator[etree._Element]:
    name, interval_ms = _meant(operation, interval)
    for op in primitive.iterfind("operations/op"):
        if name not in (None, op.get("name")):
            continue
        if interval_ms is None or parse_interval_ms(op.get("interval", "0")) == interval_ms:
            yield op


def _added(
    configuration: Configuration, primitive: etree._Element, operation: str | None, interval: str | None
) -> Iterator[etree._Element]:
    """Add and return the operations that run without being configured."""
    name, interval_ms = _meant(operation, interval)
    parent = primitive.getparent()
    promotable = parent is not None and lifecycle.is_promotable(parent)
    usual = (*ALWAYS, *(OF_PROMOTABLE if promotable else ()))
    wanted = usual if name is None else (name,) if name in usual or interval_ms == 0 else ()
    for each in wanted:
        if any(True for _ in _configured(primitive, each, "0")):
            continue
        holder = primitive.find("operations")
        if holder is None:
            holder = etree.SubElement(primitive, "operations")
        fresh = nvpairs.free_id(configuration.root, f"{primitive.get('id')}-{each}-0s")
        yield etree.SubElement(holder, "op", id=fresh, name=each, interval="0s")


def _meant(operation: str | None, interval: str | None) -> tuple[str | None, int | None]:
    if operation == "probe":
        return "monitor", 0
    if interval is None:
        return operation, None
    interval_ms = parse_interval_ms(interval)
    if interval_ms is None:
        raise ConfigurationError([f"{interval!r} is no interval; expected 10s, 1min or 0"])
    return operation, interval_ms


def _drop_if_plain(op: etree._Element) -> None:
    plain = set(op.attrib) <= {"id", "name", "interval"} and not len(op)
    parent = op.getparent()
    if parent is None or not plain or parse_interval_ms(op.get("interval", "0")) != 0:
        return
    parent.remove(op)
    holder = parent.getparent()
    if holder is not None and not len(parent) and not parent.attrib:
        holder.remove(parent)


def _name(op: etree._Element) -> str:
    interval = op.get("interval", "0")
    return f"{op.get('name')} every {interval}" if parse_interval_ms(interval) else str(op.get("name"))
