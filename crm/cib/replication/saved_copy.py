"""Removes from a saved CIB what only the running cluster can know: its status, quorum, DC and certificates.

A saved file tells where the services ran when it was saved. If it replaced the status, the cluster would stop them
there, and start them a second time. A client that really wants another status replaces `<status>` by itself.
"""

from dataclasses import replace
from typing import Final

from lxml import etree

from crm.cib import ownership, xml
from crm.cib.operations import Kind, Operation
from crm.cib.records import certificates

OF_THE_CLUSTER: Final = ("have-quorum", "dc-uuid")
"""Attributes of `<cib>` that the DC writes."""
OF_A_DECISION: Final = (
    "execution-date",
    "no-quorum-panic",
    "fencing-refused",
    "never-quorate",
    "may-run-elsewhere",
    "dc-has-watchdog",
)
"""Attributes of `<cib>` that the DC adds to the input of one decision. They hold for no other decision."""


def without_status(operation: Operation) -> Operation:
    """Return the operation, with the status left out wherever it replaces the whole CIB."""
    if operation.steps:
        return replace(operation, steps=tuple(map(without_status, operation.steps)))
    if operation.kind is not Kind.REPLACE or "<cib" not in operation.xml:
        return operation
    try:
        root = xml.parse(operation.xml)
    except xml.CibSyntaxError:
        return operation  # it is refused later, with the place of the error
    for status in root.findall(xml.STATUS):
        root.remove(status)
    for name in (*OF_THE_CLUSTER, *OF_A_DECISION):
        root.attrib.pop(name, "")
    return replace(operation, xml=xml.to_text(root, pretty=False))


def with_present_certificates(document: etree._Element, operation: Operation) -> Operation:
    """Return the operation, with the cluster's list of certificates if it replaces all options by those of a file.

    Otherwise `cibadmin --replace` would undo a revocation. Certificates are made and revoked by transactions.
    """
    if operation.kind is not Kind.REPLACE or "<crm_config" not in operation.xml:
        return operation
    if certificates.PREFIX not in operation.xml and not certificates.listed(document):
        return operation
    try:
        given = root = xml.parse_fragment(operation.xml)
    except xml.CibSyntaxError:
        return operation
    for inner, outer in (("crm_config", xml.CONFIGURATION), (xml.CONFIGURATION, "cib")):
        if root.tag == inner:
            wrapper = etree.Element(outer)
            wrapper.append(root)
            root = wrapper
    if root.tag != "cib":
        return operation
    ownership.carry_over(document, root, (ownership.Kind.CERTIFICATE,))
    return replace(operation, xml=xml.to_text(given, pretty=False))
