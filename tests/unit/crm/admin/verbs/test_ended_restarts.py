"""The ban of a restart whose node died is removed; other constraints and the ban of a running restart stay."""

import time

import pytest

from agents.common.ipc.errors import ApiError
from crm.admin.verbs import ended_restarts
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.ended_restarts import GRACE_S
from crm.admin.verbs.lifecycle import TemporaryBan
from crm.cib import xml
from crm.cib.dates import show_utc

CIB = """<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/><nodes/><resources>
<primitive id="web" class="ocf" provider="vigil" type="Dummy"/></resources><constraints/></configuration><status/></cib>"""


def banned(node: str | None, lasts_s: float) -> DocumentTarget:
    """Return a configuration with the ban of a restart that has this time left."""
    target = DocumentTarget(xml.parse(CIB))
    TemporaryBan(target, "web", node, lasts_s).renew()
    return target


def after(target: DocumentTarget) -> list[str | None]:
    def apply(operation: str, **where: str) -> None:
        target.call("cib.apply", operation=operation, **where)

    ended_restarts.remove(target.load(), apply)
    return [each.get("id") for each in target.load().iterfind("configuration/constraints/*")]


@pytest.mark.parametrize("node", [None, "n1", "n-2.example"])
def test_a_ban_that_ended_long_ago_is_removed(node: str | None) -> None:
    assert after(banned(node, -GRACE_S - 5)) == []


@pytest.mark.parametrize("lasts_s", [60, -GRACE_S / 2])
def test_a_ban_that_a_restart_may_still_need_stays(lasts_s: float) -> None:
    assert len(after(banned("n1", lasts_s))) == 1


def test_moves_and_bans_of_administrators_stay() -> None:
    target = DocumentTarget(xml.parse(CIB))
    rule = f"<date_expression id='d' operation='lt' end='{show_utc(int(time.time()) - 9999)}'/>"
    text = f"<rsc_location id='cli-ban-web-on-n1' rsc='web'><rule id='r' score='-INFINITY'>{rule}</rule></rsc_location>"
    target.call("cib.apply", operation="create", scope="constraints", xml=text)
    assert after(target) == ["cli-ban-web-on-n1"]


def test_a_user_who_may_not_change_constraints_is_not_disturbed() -> None:
    def refuse(operation: str, **where: str) -> None:
        raise ApiError("permission-denied", "no")

    ended_restarts.remove(banned("n1", -GRACE_S - 5).load(), refuse)
