"""Extra help in `crm why` for an urgent repair: the author of a change, leftover bans, and the meaning of a ticket."""

import time
from typing import Any

from test_rehearsal import NOW, cluster, primitive

from crm.api.status_answer import StatusAnswer
from crm.forecast.rehearsal.fault_simulation import rest
from crm.forecast.why.answer import A_TICKET, answer

TICKET = '<rsc_ticket id="site-rule" rsc="web" ticket="site-b" loss-policy="stop"/>'
BAN = '<rsc_location id="cli-ban-web-on-b" rsc="web" node="b" score="-INFINITY" role="Started"/>'


class History:
    """Two configurations on a node's disk: eve has added the constraint to bob's configuration."""

    def call(self, method: str, /, **params: Any) -> Any:
        if method == "cib.history":
            return {"versions": [{"serial": 2, "written": 6000}, {"serial": 1, "written": 5000}]}
        user, rule = ("eve", TICKET) if params["serial"] == 2 else ("bob", "")
        head = f'<cib update-user="{user}" update-origin="n2">'
        return {"xml": f"{head}<configuration>{rule}</configuration></cib>"}

    def close(self) -> None:
        pass


def test_a_ticket_is_explained_with_the_change_that_requires_it() -> None:
    cib = cluster("a b", primitive("web"), TICKET)
    rest(cib, NOW, frozenset())
    lines = answer(cib, NOW, "web", target=History()).lines()
    written = time.strftime("%Y-%m-%d %H:%M", time.localtime(6000))
    assert f"site-rule was set by eve on n2 at {written}." in lines
    assert A_TICKET in lines
    assert lines[-1] == (
        "  crm site ticket grant site-b     "
        "(only if no other site holds site-b (type there: crm site ticket show site-b))"
    )


def test_a_service_that_runs_names_the_ban_that_is_left() -> None:
    cib = cluster("a b", primitive("web"), BAN)
    rest(cib, NOW, frozenset())
    lines = answer(cib, NOW, "web").lines()
    assert lines[-2:] == [
        "web can run on a only: it was banned from b.",
        "To allow it there again:  crm resource clear web",
    ]


def test_a_starting_service_is_not_said_to_stay() -> None:
    cib = cluster("a b", primitive("web"), BAN)
    rest(cib, NOW, frozenset())
    for entry in cib.iterfind("status/node_state[@uname='a']//lrm_resource[@id='web']/lrm_rsc_op"):
        if entry.get("operation") == "start":
            entry.set("op-status", "-1")
            entry.set("rc-code", "193")
        else:
            parent = entry.getparent()
            assert parent is not None
            parent.remove(entry)
    text = "\n".join(answer(cib, NOW, "web").lines())
    assert "web is starting on a" in text and "its start may take 20 s" in text
    assert "stays" not in text


def test_a_service_that_an_idle_cluster_has_not_started_is_not_said_to_start() -> None:
    """Only the next decision sees the room that the actions of this one make."""
    cib = cluster("a b", primitive("web"), BAN)
    text = "\n".join(answer(cib, NOW, "web", about=StatusAnswer.decode({"controller": {"state": "S_IDLE"}})).lines())
    assert "web could run on a" in text and "starts on a" not in text
    assert "has not started web. It decides again within 15min" in text
    assert text.endswith("To make it decide now:  crm resource refresh web")
    busy = answer(cib, NOW, "web", about=StatusAnswer.decode({"controller": {"state": "S_TRANSITION_ENGINE"}})).lines()
    assert "web starts on a." in busy and busy[-1].endswith(":  crm resource refresh web")
