"""A change that was prepared on a copy has exactly the result of a change in place."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from crm.cib import xml
from crm.cib.operations import Kind, Operation
from crm.cib.replication import prepared, wire
from crm.cib.replication.replica import CibReplica, Effect, GroupView, Multicast
from crm.cib.validation.verify import check_changes
from crm.cib.xml import Version

CIB = """<cib validate-with="pacemaker-3.9" epoch="1" num_updates="4" admin_epoch="0" have-quorum="1"><configuration>
<crm_config/><nodes><node id="1" uname="n1"/></nodes><!-- a remark -->
<resources><primitive id="a" class="lsb" type="x" description="two&#10;lines &amp; ä"/></resources>
<constraints><rsc_location id="l" rsc="a" node="n1" score="5"/></constraints></configuration>
<status><node_state id="1" uname="n1"><lrm id="1"><lrm_resources>
<lrm_resource id="a"><lrm_rsc_op id="a_last_0"/></lrm_resource><lrm_resource id="b"/>
</lrm_resources></lrm></node_state></status></cib>"""
NEW = Operation(Kind.CREATE, xml='<primitive id="b" class="lsb" type="x"/>', stamp=(("update-origin", "n1"),))
REFERENCE = Operation(Kind.CREATE, xml='<rsc_order id="o" first="a" then="b"/>')
STATUS = Operation(Kind.DELETE, xpath="//lrm_resource[@id='b']")
OPERATIONS = (
    NEW,
    REFERENCE,
    STATUS,
    Operation(Kind.TRANSACTION, steps=(NEW, REFERENCE)),
    Operation(Kind.TRANSACTION, steps=(NEW, STATUS)),
    Operation(Kind.DELETE, xpath="//primitive[@id='a']"),
    Operation(Kind.DELETE, xpath="//rsc_location[@rsc=//lrm_resource/@id]"),
    Operation(Kind.MODIFY, xml='<primitive id="a" type="x"/>'),
    Operation(Kind.MODIFY, xml='<primitive id="a" type="y"/>', if_version=Version(0, 1, 0)),
    Operation(Kind.MODIFY, xml='<cib have-quorum="0"/>'),
    Operation(Kind.REPLACE, xml='<constraints><rsc_location id="k" rsc="a" node="n1" score="1"/></constraints>'),
    Operation(Kind.CREATE, xml="<primitive"),
    Operation(Kind.BUMP),
    Operation(Kind.ERASE),
)


def _replica() -> CibReplica:
    replica = CibReplica(1, "session", xml.parse(xml.to_bytes(xml.parse(CIB))))  # in one line, as on disk
    replica.on_view(GroupView(1, 1, frozenset({1}), True))
    replica.synchronised()
    return replica


def _payload(replica: CibReplica, number: int, operation: Operation) -> bytes:
    (sent,) = replica.request(number, operation)
    assert isinstance(sent, Multicast)
    return sent.payload


def _outcome(replica: CibReplica, payload: bytes) -> prepared.Outcome | None:
    return prepared.try_change(xml.to_bytes(replica.document), payload, check_changes)


def _change(replica: CibReplica, number: int, operation: Operation, *, prepare: bool) -> list[Effect]:
    payload = _payload(replica, number, operation)
    return replica.on_delivered(number, 1, payload, _outcome(replica, payload) if prepare else None)


@given(st.lists(st.tuples(st.sampled_from(OPERATIONS), st.booleans()), min_size=1, max_size=6))
def test_prepared_changes_have_the_same_effects_and_bytes(changes: list[tuple[Operation, bool]]) -> None:
    plain, mixed = _replica(), _replica()
    document = mixed.document
    for number, (operation, prepare) in enumerate(changes, 1):
        assert _change(mixed, number, operation, prepare=prepare) == _change(plain, number, operation, prepare=False)
        assert xml.to_bytes(mixed.document) == xml.to_bytes(plain.document)
        assert mixed.digest() == plain.digest()
    assert mixed.document is document


def test_an_outcome_for_an_earlier_document_is_not_used() -> None:
    replica = _replica()
    payload = _payload(replica, 1, NEW)
    outcome = _outcome(replica, payload)
    _change(replica, 2, Operation(Kind.MODIFY, xml='<primitive id="a" type="y"/>'), prepare=False)
    replica.on_delivered(3, 1, payload, outcome)
    assert [each.get("type") for each in replica.document.iter("primitive")] == ["y", "x"]


@pytest.mark.parametrize("payload", [b"{", wire.encode(wire.Differs(Version(), "")), None])
def test_nothing_is_prepared_for_other_messages_and_for_changes_of_the_status(payload: bytes | None) -> None:
    replica = _replica()
    assert _outcome(replica, payload or _payload(replica, 1, STATUS)) is None


def test_a_copy_that_was_read_before_is_adopted_like_its_bytes() -> None:
    source, plain, ahead = _replica(), _replica(), _replica()
    _change(source, 1, NEW, prepare=False)
    assert ahead.adopt(prepared.read_copy(source.copy())) == plain.adopt(source.copy())
    assert ahead.copy() == plain.copy() == source.copy()
