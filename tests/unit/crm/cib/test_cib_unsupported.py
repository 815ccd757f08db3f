"""A client's change is refused if it needs a feature that the running cluster does not support yet.

The refusal names the feature. Existing objects stay.
"""

import pytest

from crm.cib import xml
from crm.cib.connections import address, remote_nodes
from crm.cib.operations import Kind, Operation, apply
from crm.cib.patchset import diff
from crm.cib.validation import unsupported

PRIMITIVE = '<primitive id="{id}" class="ocf" provider="{provider}" type="{type}"{attributes}>{inside}</primitive>'
CIB = '<cib epoch="1"><configuration><crm_config/><nodes/><resources>{}</resources><constraints/></configuration><status/></cib>'


def primitive(identity: str, kind: str = "Dummy", inside: str = "", attributes: str = "") -> str:
    return PRIMITIVE.format(id=identity, provider="pacemaker", type=kind, inside=inside, attributes=attributes)


def bundle(inside: str = "") -> str:
    return f'<bundle id="b"><docker image="x"/>{inside}</bundle>'


GUEST = '<meta_attributes id="m"><nvpair id="mr" name="remote-node" value="g1"/></meta_attributes>'


def told(document: str, operation: Operation) -> list[str]:
    root = xml.parse(CIB.format(document))
    before = xml.to_bytes(root)
    found = unsupported.brought_by(root, operation)
    assert xml.to_bytes(root) == before
    return [f"{item.element}: {item.message}" for item in found]


@pytest.mark.parametrize(
    ("what", "node", "brought"),
    [
        ("primitive r1: remote nodes", "r1", f'<group id="g">{primitive("r1", "remote")}</group>'),
        ("primitive vm: remote nodes", "g1", f'<group id="g">{primitive("vm", "VirtualDomain", GUEST)}</group>'),
        ("bundle b: bundles with a resource inside", "b-0", bundle(primitive("in"))),
    ],
)
def test_remote_nodes_wait_until_every_member_knows_them(what: str, node: str, brought: str) -> None:
    """The documents of these tests have no feature set, so some member counts as old."""
    bring = Operation(Kind.CREATE, xml=brought, scope="resources")
    (problem,) = told("", bring)
    assert problem.startswith(f"{what} need feature set 3.20.5.1")
    document = xml.parse(CIB.format(""))
    document.set(xml.FEATURES, "3.20.5")
    assert unsupported.brought_by(document, bring)
    document.set(xml.FEATURES, xml.FEATURE_SET)
    assert unsupported.brought_by(document, bring) == []
    assert remote_nodes(xml.parse(CIB.format(brought))) == [node]


def test_an_unsupported_feature_is_found_in_every_kind_of_operation() -> None:
    plain, wanted = CIB.format(""), CIB.format(primitive("r1", "remote")).replace('epoch="1"', 'epoch="2"')
    assert told("", Operation(Kind.REPLACE, xml=wanted))
    assert told("", Operation(Kind.PATCH, xml=xml.to_text(diff(xml.parse(plain), xml.parse(wanted)))))
    assert told("", Operation(Kind.TRANSACTION, steps=(Operation(Kind.CREATE, xml=primitive("r1", "remote")),)))
    assert told(primitive("a"), Operation(Kind.MODIFY, xml='<primitive id="a" type="remote"/>'))
    inside = Operation(Kind.CREATE, xml=primitive("in"), xpath="//bundle[@id='b']")
    assert told(bundle(), inside)
    template = '<template id="t" class="ocf" provider="pacemaker" type="remote"/>'
    assert told(template, Operation(Kind.CREATE, xml='<primitive id="r2" template="t"/>'))
    assert told("", Operation(Kind.CREATE, xml=f'<resources>{template}<primitive id="r2" template="t"/></resources>'))


def test_existing_objects_can_be_changed_and_deleted() -> None:
    there = primitive("r1", "remote") + primitive("vm", "VirtualDomain", GUEST) + bundle(primitive("in"))
    again = Operation(Kind.REPLACE, xml=CIB.format(there))
    assert told(there, again) == []
    assert told(there, Operation(Kind.MODIFY, xml=primitive("r1", "remote", attributes=' description="x"'))) == []
    assert told(there, Operation(Kind.CREATE, xml=primitive("other"))) == []
    assert told(there, Operation(Kind.DELETE, xml='<primitive id="r1" type="remote"/>')) == []


def test_empty_bundles_and_offline_files_are_not_refused() -> None:
    assert told("", Operation(Kind.CREATE, xml=bundle())) == []
    document = xml.parse(CIB.format(""))
    applied = apply(document, Operation(Kind.CREATE, xml=primitive("r1", "remote")))
    assert applied.sections  # type: ignore[union-attr]


def test_the_address_of_a_remote_node_comes_from_its_resource() -> None:
    place = '<instance_attributes id="i"><nvpair id="is" name="server" value="10.0.0.7"/></instance_attributes>'
    guest = GUEST.replace("</meta", '<nvpair id="ma" name="remote-addr" value="10.0.0.8"/></meta')
    resources = primitive("r1", "remote", place) + primitive("r2", "remote") + primitive("vm", "VirtualDomain", guest)
    document = xml.parse(CIB.format(resources))
    assert [address(document, name) for name in ("r1", "r2", "g1")] == ["10.0.0.7", "r2", "10.0.0.8"]
