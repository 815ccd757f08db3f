"""`crm events --about SERVICE` includes the parts of the service."""

import json
from types import SimpleNamespace

import pytest

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib import xml
from crm.core.events import select
from crm.shell.commands.events import Asked, show

SITE = """
primitive ip ocf:vigil:Dummy
primitive web ocf:vigil:Dummy
group shop ip web
primitive files ocf:vigil:Folders params paths=/srv service=shop
clone mirror files meta promotable=true
colocation together inf: shop mirror:Promoted
"""
RECORDS = [
    {"event": "transition", "node": "n1", "time_ms": order, "order": order, "plan": [f"start {names}"]}
    for order, names in enumerate(["web", "files:0", "shop-other", "ip, web", "ip"])
]


def query(method, **params):
    return {"events": list(filter(select.from_params(params, 0).takes, RECORDS))[-params["limit"] :], "missing": []}


@pytest.mark.parametrize(
    ("name", "limit", "orders"),
    [("shop", 0, [0, 1, 3, 4]), ("shop", 2, [3, 4]), ("mirror", 0, [1]), ("web", 0, [0, 3])],
)
def test_the_records_of_all_parts_come_once_and_in_order(name, limit, orders, capsys):
    configuration = Configuration(xml.empty())
    configuration.apply(parse(SITE), Mode.CREATE)
    shell = SimpleNamespace(history_file="", session=SimpleNamespace(call=query, query_cib=lambda: configuration.root))
    show(shell, Asked(about=name, limit=limit, everything=True), as_json=True)
    assert [json.loads(line)["order"] for line in capsys.readouterr().out.splitlines()] == orders
