"""Sends test messages, and lets all members know which alerts fail on this node.

The failures are a private node attribute. So each member's status has them, and they cause no decision.
"""

import asyncio
import json
from collections.abc import Mapping
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api.server import Call
from crm.core.controller.messages import Changes
from crm.daemon.base import clock
from crm.daemon.node.assembly import Node
from crm.daemon.observers.alerting import Alerting
from crm.health.alerts.core import FAILURES

TEST_LIMIT_S: Final = 45.0
_TEAMS: Final = "Teams accepts a message before its workflow runs, and that may still fail. Look into the channel"
_TEST: Final = "alerts.test"


class AlertChecks:
    """`on_record` is a listener of the journal."""

    def __init__(self, node: Node, alerting: Alerting) -> None:
        self._node = node
        self._alerting = alerting
        self._published: str | None = None
        alerting.listeners.append(self._publish)
        node.api.method(_TEST, self.test)
        node.peers.handler(_TEST, self._test_here)

    def on_record(self, record: Mapping[str, Any]) -> None:
        if record["event"] in ("dc", "cib_changed"):  # The controller is in the middle of an event now.
            asyncio.get_running_loop().call_soon(self._publish)

    def _publish(self) -> None:
        node, table = self._node, self._node.controller.attributes
        failures, me = self._alerting.core.failures(clock.epoch_s()), str(node.settings.node_id)
        value = json.dumps(failures) if failures else None
        if {self._published, table.unwritten(me).get(FAILURES)} != {value} and not node.group.leaving.is_set():
            self._published = value
            wish = table.wish(me, node.settings.node_name, FAILURES, value, private=True)
            node.perform(node.controller.publish(Changes(reason=f"{FAILURES} was set", words=(wish,))))

    async def test(self, call: Call) -> dict[str, Any]:
        """Let each member send a test message to each recipient. `missing`: why other nodes have not tried."""
        call.only("alert")
        alert, node = call.text("alert") or "", self._node
        known = sorted({each.alert for each in self._alerting.calls()})
        if not known:
            raise ApiError(errors.NOT_FOUND, "there is no enabled alert; add one: crm alert add URL")
        if alert and alert not in known:
            raise ApiError(errors.NOT_FOUND, f"there is no enabled alert {alert}; expected {', '.join(known)}")
        members = {node.settings.node_id, *(node.controller.view.group if node.controller.view else ())}
        missing = {name: "it is offline" for number, name in node.settings.nodes if number not in members}
        me = node.settings.node_id
        answers = await node.peers.ask_all(sorted(members), _TEST, {"alert": alert}, TEST_LIMIT_S + 5, me=me)
        missing |= {node.name_of(each): "it did not answer" for each in sorted(members - answers.keys())}
        return {"results": [each for answer in answers.values() for each in answer], "missing": missing}

    async def _test_here(self, params: dict[str, Any]) -> list[dict[str, str]]:
        me = self._node.settings.node_name
        message = {"state": "test", "code": "test", "severity": "notice", "desc": f"This is a test message from {me}."}
        calls = [each for each in self._alerting.calls() if params["alert"] in ("", each.alert)]
        attempts = (
            asyncio.wait_for(self._alerting.deliver(each, message, clock.epoch_ms()), TEST_LIMIT_S) for each in calls
        )
        ended = await asyncio.gather(*attempts, return_exceptions=True)
        late = f"it did not end within {TEST_LIMIT_S:g} s"
        return [
            {"node": me, "alert": each.alert, "recipient": each.key[1], "error": how if isinstance(how, str) else late}
            | ({"note": _TEAMS} if ("format", "teams") in each.environment and how == "" else {})
            for each, how in zip(calls, ended, strict=True)
        ]
