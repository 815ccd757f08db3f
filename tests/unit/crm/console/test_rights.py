"""A page has the buttons that the access control lists permit, and showing it changes nothing."""

import re
import time
from copy import deepcopy
from typing import Any

import pytest

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar import statements
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.replicas.catching_up import at_rest
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.console.html import Html
from crm.console.live import Snapshot
from crm.console.pages.node import NodePage
from crm.console.pages.overview import Overview
from crm.console.pages.resource import ResourcePage
from crm.forecast.rehearsal import assumed
from crm.health.status.read import read

CIB = """<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.9" have-quorum="1"><configuration>
<crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources/><constraints/></configuration><status/></cib>"""
TEXT = """
property stonith-enabled=false enable-acl=true
primitive db ocf:x:Y
group data db
primitive web ocf:x:Y meta target-role=Started
order first Mandatory: data web
role some read xpath:/cib write {}
acl_target ann some
"""
OVERVIEW = {"quorum": {"quorate": True}, "node": "n1", "dc": "n1"}
HTML = Html()
ACCEPT_BOTH = "Accept this finding, Accept this finding"


class AsAnn(DocumentTarget):
    def call(self, method: str, /, **params: Any) -> Any:
        assert method != "cib.apply"
        if method == "cib.check":
            steps = [{key: value for key, value in each.items() if key != "client"} for each in params["steps"]]
            return super().call(method, steps=steps, user="ann")
        return OVERVIEW if method == "status" else super().call(method, **params)


@pytest.mark.parametrize(
    ("permission", "buttons"),
    [
        ("meta:web:target-role", "Restart, Stop"),
        ("ref:db", ""),
        ("ref:web", "Restart, Stop, Pause automatic start and stop, Edit, Plan the maintenance, Change parameters, Delete web …"),
        ("xpath://constraints", "Restart, Prefer a node, Run with …, Run after …, Show the plan, Plan the ban"),
        ("xpath://nodes", "Move everything off it, Pause automatic starts and stops, Plan the maintenance, Change attributes"),
        ("xpath://crm_config", f"Switch fencing on, Plan the maintenance, {ACCEPT_BOTH}, Switch fencing on, {ACCEPT_BOTH}"),
    ],
)  # fmt: skip
def test_a_role_gets_its_own_buttons(permission: str, buttons: str) -> None:
    made = Configuration(xml.parse(CIB))
    made.apply(statements.parse(TEXT.format(permission)), Mode.UPDATE)
    cib = deepcopy(made.root)
    assumed.all_is_well(cib)
    at_rest(cib, lambda target: None)
    snapshot = Snapshot(read(cib, StatusAnswer.decode(OVERVIEW), int(time.time())), writes=frozenset(("parts",)))
    pages = (Overview(HTML), ResourcePage(HTML, "web"), NodePage(HTML, "n1"))
    shown = "".join(page.body(page.parts(snapshot, AsAnn(cib))) for page in pages)
    assert ", ".join(re.findall(r'(?:<a class="button|<button class="quiet)[^>]*>([^<]+)', shown)) == buttons
