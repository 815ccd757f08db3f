"""Connects commands to the cluster (see `crm.admin.verbs.target`), and reads times in options."""

import sys

from crm.admin.verbs.target import Target as Cluster
from crm.admin.verbs.target import attribute_node as attribute_node
from crm.admin.verbs.target import cib_file as cib_file
from crm.admin.verbs.target import local_node as local_node
from crm.admin.verbs.target import open_target as connect
from crm.admin.verbs.target import query as query
from crm.shell.tools import exits
from crm.shell.tools.command import Failure, usage
lazy from agents.common import durations
lazy from crm.cib import compressed, schema, xml

__all__ = (
    "Cluster",
    "attribute_node",
    "cib_file",
    "connect",
    "local_node",
    "milliseconds",
    "query",
    "schema_named",
    "standard_input",
)


def standard_input() -> bytes:
    """Return the XML from standard input, without its compression. Raise Failure if it is damaged, or an archive."""
    data = sys.stdin.buffer.read(xml.MAX_BYTES + 1)
    try:
        return compressed.expand(data, xml.MAX_BYTES)
    except ValueError as error:
        raise Failure(f"standard input: {error}", exits.DATAERR) from None


def schema_named(name: str) -> str:
    """Return the schema for an empty CIB: the named one, or else the default. Raise Failure if the name is invalid."""
    if not name:
        return schema.for_clients()
    try:
        schema.declared(xml.empty(schema=name))
    except ValueError as error:
        usage(str(error))
    return name


def milliseconds(text: str, option: str) -> int:
    """Return the milliseconds of a time specification. Raise Failure if it is invalid.

    A valid one is a number (of seconds) with an optional unit, or an ISO 8601 duration.
    """
    found = durations.milliseconds(text)
    if found is None:
        usage(f"{option}: {text!r} is no time, expected a number with an optional unit (ms, s, min, h)")
    return found
