"""Constraints in words."""

import pytest

from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs.constraints.sentences import describe
from crm.cib import xml


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ('<rsc_location id="a" rsc="web" node="n1" score="INFINITY"/>', "web runs on n1"),
        ('<rsc_location id="a" rsc="web" node="n1" score="-INFINITY"/>', "web never runs on n1"),
        ('<rsc_location id="a" rsc="web" node="n1" score="50"/>', "web prefers n1 (score 50)"),
        (
            '<rsc_location id="a" rsc="db" role="Promoted"><rule id="r" score="-INFINITY"><expression id="e" '
            'attribute="#uname" operation="eq" value="n2"/><date_expression id="d" operation="lt" end="2030-01-01"/></rule></rsc_location>',
            "the promoted db never runs on n2 until 2030-01-01",
        ),
        (
            '<rsc_location id="a" rsc="web"><rule id="r" score="-INFINITY" boolean-op="or"><expression id="e" attribute="pingd" '
            'operation="not_defined"/><expression id="f" attribute="pingd" operation="lte" value="0"/></rule></rsc_location>',
            "web never runs on nodes where pingd is not set or pingd is at most 0",
        ),
        (
            '<rsc_location id="a" rsc="web"><rule id="r" score="-INFINITY"><expression id="e" attribute="#uname" '
            'operation="ne" value="n2"/></rule></rsc_location>',
            "web never runs on nodes where the name is not n2",
        ),
        (
            '<rsc_location id="a" rsc="web"><rule id="r" score="5" boolean-op="or"><expression id="e" attribute="#uname" operation="eq" '
            'value="n2"/><expression id="f" attribute="#uname" operation="eq" value="n3"/></rule></rsc_location>',
            "web prefers n2 and n3 (score 5)",
        ),
        (
            '<rsc_location id="a" rsc="web"><rule id="r" score="5"><expression id="e" attribute="ssd" operation="defined"/><rule id="s" '
            'boolean-op="or"><expression id="f" attribute="ram" operation="gt" value="4"/><expression id="g" attribute="ram" '
            'operation="eq" value="x"/></rule></rule></rsc_location>',
            "web prefers nodes where ssd is set and (ram is more than 4 or ram is x) (score 5)",
        ),
        ('<rsc_colocation id="a" rsc="web" with-rsc="ip" score="INFINITY"/>', "web runs on the node of ip"),
        ('<rsc_colocation id="a" rsc="web" with-rsc="db" score="-5"/>', "web avoids to run on the node of db (score -5)"),
        ('<rsc_order id="a" first="db" then="web"/>', "db starts before web starts"),
        ('<rsc_order id="a" first="db" first-action="promote" then="web" then-action="start"/>', "db is promoted before web starts"),
        ('<rsc_order id="a" first="db" then="web" kind="Optional"/>', "db starts before web starts, when both are about to"),
        (
            '<rsc_order id="a"><resource_set id="s"><resource_ref id="x"/><resource_ref id="y"/></resource_set></rsc_order>',
            "x, then y: in this order",
        ),
        ('<rsc_ticket id="a" rsc="web" ticket="berlin"/>', "web needs the ticket berlin"),
    ],
)  # fmt: skip
def test_a_constraint_is_a_sentence(text: str, sentence: str) -> None:
    assert describe(xml.parse_fragment(text)) == sentence


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("order o ( a b ) c", "a and b, then c: in this order"),
        ("order o Optional: [ a b ] c:promote", "a or b, then c is promoted: in this order, when they are about to"),
        ("order o Serialize: a b c", "a, b and c never start or stop at the same time"),
        ("colocation o -inf: a b c", "a, b and c run apart"),
        ("colocation o -inf: ( a b ) c:Promoted", "a and b each run apart from the promoted c"),
        ("location l a rule -inf: date spec weekdays=1-5 hours=9-16", "a never runs on any node on Monday to Friday in the hours 9-16"),
        ("location l a rule -inf: #uname eq n1 and date gt 2030-01-01", "a never runs on n1 from 2030-01-01"),
        ("location l a rule -inf: x eq 1 or date gt 2030-01-01", "a never runs on nodes where x is 1 or the time is from 2030-01-01"),
        ("location l a rule $role=Promoted -inf: #uname eq n1", "a as the promoted instance never runs on n1"),
    ],
)  # fmt: skip
def test_a_sentence_leaves_out_no_time_role_or_kind_of_set(text: str, sentence: str) -> None:
    assert describe(parse(text)[0].element) == sentence
