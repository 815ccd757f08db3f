"""Connects requests to fence a node with the fencer's core, its agents and the other members.

Theory of operation. A request goes into the fencer's core. Its effects are agents to run (`crm.daemon.fencing.runs`:
here or on another member), timers, and answers. The configuration has the devices (`crm.core.fencing.configuration`),
and the metadata say what an agent can do (`crm.daemon.fencing.agents`).

A node is fenced once, even if several members ask or the DC changes meanwhile. All members know the current and
finished requests (`crm.daemon.fencing.shared_history`). If another member already handles a request, this node waits
for that member. If the target was just fenced and has not returned since, that success is the answer. A node does not
handle its own fencing while another member can.
"""

import asyncio
import contextlib
import logging
import math
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from lxml import etree

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.runner.core import Runner
from agents.runner.standards.stonith import ROUTINE
from agents.types import SELF_FENCING, ExecStatus, Operation, OperationResult
from crm.cib import xml
from crm.cib.inventory import Inventory
from crm.core.controller import properties
from crm.core.controller.effects import Fence
from crm.core.fencing.configuration import FenceConfiguration, read_configuration, where_running
from crm.core.fencing.registered import Registered
from crm.daemon.base.clock import epoch_s, now_ms
from crm.daemon.base.peers import Peers
from crm.daemon.base.tasks import Tasks
from crm.daemon.fencing import device_tests
from crm.daemon.fencing.agents import CURIOSITY_S, FenceAgents
from crm.daemon.fencing.evidence import Evidence
from crm.daemon.fencing.host import FencingHost, rest_of_group
from crm.daemon.fencing.power_questions import PowerQuestions
from crm.daemon.fencing.runs import STOPPED, Hands
from crm.daemon.fencing.shared_history import EXCHANGE_LIMIT_S, FenceNews
from crm.daemon.fencing.storage import Storage
from crm.daemon.fencing.switching_on import SwitchingOn
from crm.daemon.fencing.watchdogs import SelfFencing
from fencing.budget import Budget
from fencing.core import ASK_TIMEOUT_MS, ENVIRONMENT, STATUS_OFF, STATUS_ON, Fencer, fenced_by
from fencing.devices import Device
from fencing.types import (
    Answer,
    AskHeartbeats,
    AskWatchdog,
    Effect,
    Event,
    FenceAction,
    Outcome,
    Request,
    RunDevice,
    SetTimer,
    StopDevice,
)
from messaging.types import View

HARMLESS: Final = frozenset(("on", "list", "status", "monitor", "metadata"))
"""Actions of fence agents that do not end a node."""
RECENT_MS: Final = 10_000
"""Time after a fencing for which the node is not fenced again, unless it has returned."""
ASK_AGAIN_S: Final = 0.05
"""Pause before a question is repeated while the view changes."""

HELD_S: Final = 30.0
"""How long a refused request for a living node waits for its answer, except for the first one.

Without this pause, the cluster would ask again at once.
"""
HELD_LOOK_S: Final = 0.25

_log = logging.getLogger("vigil.fencing")


@dataclass(frozen=True, slots=True)
class Wish:
    """A request to fence or unfence a node, from this controller or another member's. `asked`: an operator made it."""

    target: str
    action: FenceAction
    reason: str
    delay_ms: int
    cause: str
    client: str
    asked: bool
    began_ms: int


class Fencing:
    """The fencer of one node. `host` is the node that it belongs to."""

    def __init__(self, runner: Runner, peers: Peers, host: FencingHost) -> None:
        self.node = host.name
        self.core = Fencer(host.name)
        self.core.proves = True
        self.core.trusts_sbd = host.trusts_sbd
        self.registered = Registered()
        self._tasks = Tasks(host.broken)
        self.watchdogs = SelfFencing(host, peers, self._tasks)
        self._host = host
        self._peers = peers
        self._evidence = Evidence(host)
        self._causes: dict[str, str] = {}
        """Causal id for the fencing of each node, by its name."""
        self._hands = Hands(host.name, runner, peers, self.members, self._device_ran)
        self._agents = FenceAgents(self._run_agent, self.members)
        self._listeners: dict[str, list[Callable[[bool, str], None]]] = {}
        self._answers: dict[int, asyncio.Future[tuple[bool, str, str]]] = {}
        self._tokens: dict[int, str] = {}
        self._acted: dict[str, int | None] = {}
        """Incarnation of each target when one of our devices last acted on it; None when it was not in the view."""
        self._ends: dict[str, int] = {}
        """Incarnation of each target that our devices have ended: the one in `_acted`, or else the last known one."""
        self._spared: dict[str, int] = {}
        """By target: a request ends if this incarnation of the target, or a later one, joins the group.

        It is 0 (any incarnation) if the target was not in the group when the request began, or if there was no quorum.
        """
        self.news = FenceNews(
            host,
            self._evidence,
            self.core.past,
            peers,
            self.members,
            self._tasks.start,
            self.core.due,
            self._reconsider,
        )
        self.switching_on = SwitchingOn(host, self.core, self.news, peers, self._tasks, self.members, self._switch_on)
        self.storage = Storage(host, self.ask, self.news, peers, self._look)
        self.questions = PowerQuestions(host, self.core, peers, self._tasks, self._ask_in_turn)
        self._testing = asyncio.Lock()
        self._last_remote = 0
        self._last_question = 0
        self._last_held = 0
        self._held: set[str] = set()
        """Targets that the cluster may not fence, if this was already reported."""
        self._document: etree._Element | None = None
        self._inventory: Inventory | None = None
        self._known = FenceConfiguration()
        peers.handler("fence_execute", self._execute_for_peer)
        peers.handler("fence_confirm", self._confirm_for_peer)
        peers.handler("fence_keep_off", self._keep_off_for_peer)
        peers.handler("fence_release", self._release_for_peer)
        peers.handler("fence_registered", self._take_registered)

    @property
    def budget(self) -> Budget:
        return self.news.budget

    # --- queries -----------------------------------------------------------------------------------------------------

    def history(self) -> list[dict[str, Any]]:
        """Return finished requests, then current ones, of all members."""
        events = [*self.core.history(), *self.core.past.pending()]
        return [
            _record(event) | {"outdated": self.news.is_outdated(event)} | self.switching_on.about(event)
            for event in events
        ]

    def listen(self, target: str, done: Callable[[bool, str], None]) -> None:
        """Call `done` at the next end of a fencing of `target`."""
        self._listeners.setdefault(target, []).append(done)

    @property
    def devices(self) -> tuple[Device, ...]:
        return self._known.devices

    def members(self) -> dict[str, int]:
        """Return the group's other members: id by name."""
        nodes = () if self._document is None else xml.elements(xml.section(self._document, "nodes"), "node")
        names = {node.get("id", ""): node.get("uname", "") for node in nodes}
        return {names[str(number)]: number for number in rest_of_group(self._host) if str(number) in names}

    # --- what happens ------------------------------------------------------------------------------------------------

    def on_configuration(self, document: etree._Element, inventory: Inventory) -> None:
        """Use the configuration, when this process starts and after each change."""
        self._document = self.switching_on.document = document
        self._inventory = inventory
        self.news.panics = properties.setting(document, "fencing-reaction").word == "panic"
        able = self._agents.known
        known = self.registered.beside(read_configuration(document, able, epoch_s(), inventory, agreed=True), able)
        for problem in known.problems:
            if problem not in self._known.problems:
                _log.warning("fencing: %s", problem)
        if known.devices != self._known.devices:
            _log.info("fence devices: %s", ", ".join(device.id for device in known.devices) or "none")
        self._known = known
        self.core.configure(known.devices, known.levels, known.attributes)
        self.core.watchdog = known.watchdog
        # Until its metadata are known, any agent seems to report power.
        self.questions.on_configuration(replace(known, devices=tuple(d for d in known.devices if d.agent in able)))
        self.watchdogs.on_configuration(document, known.members)
        self.budget.shots = properties.setting(document, "fencing-budget").number
        self.budget.window_ms = properties.setting(document, "fencing-budget-window").ms
        for record in self.core.due.open():
            if record.target not in known.attributes:  # It was removed from the cluster.
                self._perform(self.core.keep_off(record.target, now_ms()))
        if self._agents.want(known.agents):
            self._tasks.start(self._learn(CURIOSITY_S))
        self.storage.on_devices(known.devices)
        if keepers := self.storage.keepers(known.devices):
            self._tasks.start(self.storage.check(keepers))

    def on_joined(self) -> None:
        """Meet the members of a view, and check the storage. Requests may come before the view allows any change."""
        if self.news.meet():
            self.questions.tell_newcomers()
            if self.registered:
                self._tasks.start(self._tell_newcomers())
        self._look()

    def on_view(self, view: View) -> None:
        """Handle every view, even one that ends before its members have synchronised.

        The controller, which gets the answers, receives the view later.
        """
        loop = asyncio.get_running_loop()
        self.news.see(view)
        self.news.see_departures(view)
        for target in self.watchdogs.on_view(view):
            loop.call_soon(self._watchdog_void, target)
        for member in view.members:
            if member.node_id in view.group and member.incarnation >= self._spared.get(member.name, math.inf):
                del self._spared[member.name]
                loop.call_soon(self._outlived, member.name)

    def _outlived(self, target: str) -> None:
        self._perform(self.core.outlived(target, now_ms(), epoch_s()))

    def request(self, fence: Fence) -> None:
        """Begin a request of this node's controller."""
        self._tokens[fence.token] = fence.target
        self._causes[fence.target] = fence.cause
        asked = fence.asked
        action = FenceAction(fence.action)
        wish = Wish(fence.target, action, fence.reason, fence.delay_ms, fence.cause, self.node, asked, now_ms())
        self._tasks.start(self._see_to(fence.token, wish))

    def confirm(self, target: str, who: str) -> None:
        """Accept an operator's confirmation that a node is off.

        It ends the requests for that node, and all members store it.
        """
        self._perform(self.core.confirm(target, who, now_ms(), epoch_s()))

    async def confirm_everywhere(self, target: str, who: str) -> None:
        """Accept the confirmation like `confirm`, also if another member is fencing the node."""
        answers = await self.news.call_all("fence_confirm", {"target": target, "who": who})
        elsewhere = any(isinstance(answer, dict) and answer["ended"] for answer in answers)
        if not elsewhere or self._tries(target):
            self.confirm(target, who)

    async def keep_off(self, target: str) -> None:
        """Make all members give up the `on` of the last or the current reboot of a node. An operator wants it off."""
        await self._keep_off_for_peer({"target": target})
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(EXCHANGE_LIMIT_S):
                await self.news.call_all("fence_keep_off", {"target": target})

    def _tries(self, target: str) -> bool:
        return any(event.target == target and event.action is not FenceAction.ON for event in self.core.pending())

    async def forget(self, target: str | None) -> None:
        """Clear the history at all members."""
        await self.news.forget(target)

    async def release(self) -> None:
        """Permit the cluster to fence living nodes again although the budget is spent.

        Only an operator decides this.
        """
        await self._release_for_peer({})
        await self.news.call_all("fence_release", {})

    async def tell_registered(self) -> None:
        """Send the devices and levels that were registered by hand to all members, after a change."""
        await self._take_registered(self.registered.to_json())
        await self.news.call_all("fence_registered", self.registered.to_json())

    async def _tell_newcomers(self) -> None:
        await self.news.call_all("fence_registered", self.registered.to_json())

    async def _take_registered(self, params: dict[str, Any]) -> dict[str, Any]:
        self.registered.take(params)
        self._look()
        return {}

    async def ask(
        self, device: Device, action: str, target: str | None, on: str | None = None, limit_ms: int = 0
    ) -> OperationResult:
        """Ask a device a question. The member `on` runs the agent, or else the best placed one."""
        self._tell_members()
        hands = [name for name in self.core.hands(device, target or "", action) if on in (None, name)]
        if not hands:
            who = f"not be used by {on}" if on else "be used by no member that is there"
            return OperationResult(1, ExecStatus.NOT_CONNECTED, f"{device.id} may {who}")
        limit_ms = limit_ms or device.timeout_ms(action, self._known.timeout_ms)
        return await self._run_agent(hands[0], _question(device, action, target, limit_ms, ENVIRONMENT))

    async def _ask_in_turn(self, device: Device, action: str, target: str, nth: int) -> OperationResult:
        """Ask a question that nobody waits for, on the `nth` of the members that may use the device."""
        self._tell_members()
        hands = self.core.hands(device, target, action)
        if not hands:
            return OperationResult(1, ExecStatus.NOT_CONNECTED, f"{device.id} may be used by no member that is there")
        about, limit_ms = None if action == "list" else target, device.rule(action).timeout_ms or ASK_TIMEOUT_MS
        question = _question(device, action, about, limit_ms, {**ENVIRONMENT, ROUTINE: "1"})
        return await self._run_agent(hands[nth % len(hands)], question)

    async def test_devices(self, *, trust_monitors: bool) -> dict[str, dict[str, str]]:
        """Return the results of `device_tests` by device. There are none during a fencing, which needs the devices."""
        if self._agents.curious:
            await self._learn()
        async with self._testing:  # Two tests of one device could make each other fail.
            if self._document is None or self.core.past.pending():
                return {}
            self._tell_members()
            running = where_running(self._document) if trust_monitors else {}
            devices = [device for device in self.devices if device.agent.type != SELF_FENCING]
            tests = (self._test(each, running.get(each.id, ""), with_power=not trust_monitors) for each in devices)
            return dict(zip((device.id for device in devices), await asyncio.gather(*tests), strict=True))

    async def _test(self, device: Device, good: str, *, with_power: bool) -> dict[str, str]:
        end_ms = now_ms() + device_tests.LIMIT_MS
        results = await device_tests.results_of(device, self.core.hands(device, "", "monitor"), self._monitor, (good,))
        if with_power and "" in results.values():
            await self.questions.ask_now(device, min(end_ms - now_ms(), ASK_TIMEOUT_MS))
        return results

    async def _monitor(self, device: Device, member: str, limit_ms: int) -> OperationResult:
        return await self.ask(device, "monitor", None, member, limit_ms)

    async def close(self) -> None:
        await self._tasks.cancel()
        await self._hands.close()

    # --- which member handles a request ------------------------------------------------------------------------------

    async def _see_to(self, token: int, wish: Wish) -> None:
        """Handle a request until its result is known.

        If another member already handles an equal request, wait for it. Otherwise this node's fencer handles it.
        """
        while True:
            await self.news.exchanged()
            done = self._ended_already(wish)
            member = self._who_sees_to(wish.target, wish.action)
            if done is not None:
                self._answered(token, True, done.text, fenced_by(done))
                return
            if member is None or self._budget_refuses(wish):
                await self._begin_knowing(token, wish)
                return
            try:
                answer = await self._peers.call(member, "fence_execute", _params(wish))
            except ApiError as error:
                if error.code != errors.UNAVAILABLE:
                    self._answered(token, False, error.message)
                    return
                await asyncio.sleep(ASK_AGAIN_S)
                continue
            self._answered(token, True, str(answer.get("text", "")), str(answer.get("devices", "")))
            return

    def _ended_already(self, wish: Wish) -> Event | None:
        """Return a success that answers the request.

        It must have ended after the request was made, or shortly before if the node has not returned since.
        For a fenced member, that time counts from its loss: only then does a fenced DC get a successor, who asks again.
        """
        target, past = wish.target, self.core.past
        since_ms, recent_ms = wish.began_ms, now_ms() - RECENT_MS
        # A device may report its action late. By then, the node may have returned and been lost again.
        newest, came_ms = self.news.lives.get(target, (0, 0))
        if wish.action is not FenceAction.ON and self._evidence.member(target) is None and target in self.news.lives:
            last = past.ended_since(target, wish.action, came_ms, newest)
            if last is not None and self.news.has_driven_out(last, recent_ms):
                return last
            since_ms = min(since_ms, max(came_ms, recent_ms))
        return past.ended_since(target, wish.action, since_ms, newest)

    def _who_sees_to(self, target: str, action: FenceAction) -> int | None:
        """Return the member that handles the request, or should do so; None for this node."""
        members = self.members()
        for event in self.core.past.pending(target):
            if event.action is action and event.origin in members and event.origin != target:
                return members[event.origin]
        if target == self.node and action is not FenceAction.ON:
            return next(iter(rest_of_group(self._host)), None)
        return None

    async def _execute_for_peer(self, params: dict[str, Any]) -> dict[str, Any]:
        wish = _wish(params)
        done = self._ended_already(wish)
        if done is not None:
            return {"text": done.text, "devices": fenced_by(done)}
        self._last_remote -= 1  # the controller's own tokens are positive
        token = self._last_remote
        future: asyncio.Future[tuple[bool, str, str]] = asyncio.get_running_loop().create_future()
        self._answers[token] = future
        self._causes[wish.target] = wish.cause
        await self._begin_knowing(token, wish)
        ok, text, devices = await future
        if not ok:
            raise ApiError(errors.FAILED, text)
        # The requesting member may have been the target itself. Then only this node knows that it is off.
        self._host.ended_for_peer(wish.target, wish.action, self._acted.get(wish.target), wish.cause, wish.reason)
        return {"text": text, "devices": devices}

    async def _begin_knowing(self, token: int, wish: Wish) -> None:
        """Begin a request once the agents' abilities are known, unless the budget for living nodes is spent.

        The first refusal is reported at once. The next decision then spares the node (`refused`), so other resources
        need not wait for its fencing.
        """
        if self._agents.curious:
            await self._learn()
        refusal = "" if wish.asked or wish.action is FenceAction.ON else await self._refusal(wish.target)
        if refusal:
            if not self._hold(wish, refusal) or self._evidence.member(wish.target) is None:
                await self._unchanged(wish.target)
            self._answered(token, False, refusal)
            return
        request = Request(
            token=token,
            target=wish.target,
            action=wish.action,
            reason=wish.reason,
            timeout_ms=self._known.timeout_ms,
            delay_ms=wish.delay_ms,
            chance=self._host.chance(),
            client=wish.client,
            asked=wish.asked,
        )
        self._held.discard(wish.target)
        if wish.action is not FenceAction.ON:
            there, view = self._evidence.member(wish.target), self._host.view
            in_group = there is not None and there.node_id in rest_of_group(self._host)
            # Without quorum, members are fenced only because of that (no-quorum-policy=suicide). The next view may have
            # it again.
            lasts = in_group and view is not None and view.quorate
            self._spared[wish.target] = there.incarnation + 1 if there is not None and lasts else 0
        self._tell_members()
        self._perform(self.core.request(request, now_ms(), epoch_s()))

    def _tell_members(self) -> None:
        self.core.on_members(self.members(), {} if self._document is None else where_running(self._document))

    def _switch_on(self, target: str) -> None:
        self._tell_members()
        self._perform(self.core.switch_on(target, now_ms()))
        self.news.spread_due(target)

    def _reconsider(self, target: str) -> None:
        """Follow news about a node: end an `on` that is no longer wanted, or look after one that is due."""
        self._perform(self.core.reconsider(target, now_ms()))
        if self.core.due.of(target) is not None and self.core.due.is_held(target):
            self._hands.stop_ons(target)
        self.switching_on.watch(target)

    @property
    def refused(self) -> list[str]:
        """Living nodes that the cluster wants to fence, but may not because the budget is spent.

        Their failed resources stay blocked.
        """
        return sorted(name for name in self._held if self._may_not_be_fenced(name))

    def _may_not_be_fenced(self, target: str) -> bool:
        return self._evidence.member(target) is not None and bool(self.budget.refuses(target, now_ms()))

    def _budget_refuses(self, wish: Wish) -> bool:
        return not wish.asked and wish.action is not FenceAction.ON and self._may_not_be_fenced(wish.target)

    def _hold(self, wish: Wish, why: str) -> bool:
        """Report a refusal to the event log and to the history of all members, once for each target.

        Return whether it is new.
        """
        if wish.target in self._held:
            return False
        self._held.add(wish.target)
        self._host.record("fencing_held", {"target": wish.target, "text": why}, wish.cause)
        self._last_held -= 1
        now_s = epoch_s()
        held = Event(
            self._last_held, wish.target, wish.action, wish.reason, Outcome.FAILED, "", why, now_s, now_s, self.node
        )
        self.core.past.note(held, now_ms())
        self.news.spread(held)
        if self._may_not_be_fenced(wish.target):
            self._tasks.start(self._decide_when_free(wish.target))
        return True

    async def _decide_when_free(self, target: str) -> None:
        """Start a new decision when the target may be fenced: the budget is free, an operator has agreed, or the target
        is gone.
        """
        while self._may_not_be_fenced(target):
            await self._unchanged(target)
        self._held.discard(target)
        self._host.decide_again(f"{target} may be fenced again")

    async def _unchanged(self, target: str) -> None:
        """Wait until a refused request may succeed, for `HELD_S` at most."""
        for _ in range(round(HELD_S / HELD_LOOK_S)):
            if not self._may_not_be_fenced(target):
                return
            await asyncio.sleep(HELD_LOOK_S)

    async def _refusal(self, target: str) -> str:
        """Return why the cluster may not fence this node without an operator; "" when it may."""
        if self._evidence.member(target) is not None:
            return self.budget.refuses(target, now_ms())
        nodes = () if self._document is None else xml.elements(xml.section(self._document, "nodes"), "node")
        alone = 2 * (1 + len(rest_of_group(self._host))) <= len(list(nodes))
        why = await self._evidence.misunderstood() if alone and target not in self.news.lives else ""
        if not why:
            return ""
        return (
            f"{target} is not shot: {self.node} has never seen it, and is spoken to by a cluster that it does not "
            f"understand ({why}); compare the keys and vigil.toml of both"
        )

    # --- what other members ask for ----------------------------------------------------------------------------------

    async def _confirm_for_peer(self, params: dict[str, Any]) -> dict[str, Any]:
        tries = self._tries(str(params["target"]))
        if tries:
            self.confirm(str(params["target"]), str(params["who"]))
        return {"ended": tries}

    async def _keep_off_for_peer(self, params: dict[str, Any]) -> dict[str, Any]:
        self._perform(self.core.keep_off(str(params["target"]), now_ms()))
        self._reconsider(str(params["target"]))
        return {}

    async def _release_for_peer(self, params: dict[str, Any]) -> dict[str, Any]:
        self.budget.agree()
        self._held.clear()
        return {}

    # --- effects -----------------------------------------------------------------------------------------------------

    def _perform(self, effects: list[Effect]) -> None:
        for effect in effects:
            match effect:
                case RunDevice(operation=operation, target=target):
                    if operation.action not in HARMLESS and not effect.due:
                        self._acted[target] = acted = self._host.acts(target)
                        self._ends[target] = acted or self.news.lives.get(target, (0, 0))[0]
                    self._tasks.start(self._run(effect))
                case StopDevice(call_id):
                    self._hands.stop(call_id)
                case Answer(token, _, confirmed, text, devices):
                    self._answered(token, confirmed, text, devices)
                case AskWatchdog(job, target):
                    self._tasks.start(self._watchdog(job, target))
                case AskHeartbeats(job, target):
                    self._tasks.start(self._heartbeats(job, target))
                case SetTimer(name, at_ms):
                    delay = max(0, at_ms - now_ms()) / 1000
                    asyncio.get_running_loop().call_later(delay, self._due, name)
                case Event():
                    self._on_event(effect)

    def _on_event(self, event: Event) -> None:
        if event.outcome is not Outcome.PENDING:
            _log.info("fencing of %s (%s): %s, %s", event.target, event.action, event.outcome, event.text)
            if event.device and event.action is not FenceAction.ON:
                alive = self._acted.get(event.target) is not None
                event = replace(event, life=self._ends.get(event.target, 0), alive=alive)
                self.core.past.complete(event)
                self.switching_on.note_life(event)
        self.news.spread(event)
        self._reconsider(event.target)
        for work in self.storage.on_success(event) if event.outcome is Outcome.DONE else ():
            self._tasks.start(work)

    def _due(self, name: str) -> None:
        self._perform(self.core.on_timer(name, now_ms(), epoch_s()))

    async def _watchdog(self, job: int, target: str) -> None:
        wait_ms, why_not = await self.watchdogs.ask(target, "fenced by the cluster")
        if wait_ms:
            _log.warning("%s has no fence device that works: it resets itself within %d ms", target, wait_ms)
        self._perform(self.core.on_watchdog(job, wait_ms, why_not, now_ms(), epoch_s()))

    async def _heartbeats(self, job: int, target: str) -> None:
        contradiction = await self._evidence.still_heard(target)
        self._perform(self.core.on_heartbeats(job, contradiction, now_ms(), epoch_s()))

    def _watchdog_void(self, target: str) -> None:
        """Stop waiting for a target's watchdog to reset it. Its watchdog may be fed."""
        what = "may have quorum" if self._evidence.member(target) is None else "is heard again"
        text = f"{target} {what} before its time is up"
        self._perform(self.core.watchdog_void(target, text, now_ms(), epoch_s()))

    async def _run(self, run: RunDevice) -> None:
        call_id, device, operation, on, target = run.call_id, run.device, run.operation, run.on, run.target
        if run.due and self.core.due.is_held(target):  # The news came before this task began.
            self._perform(self.core.on_result(call_id, STOPPED, now_ms(), epoch_s()))
            return
        result = await self._hands.run(call_id, on, operation, target, due=run.due)
        # FenceAgentAPI: `status` ends with 2 for a node that is off. This is an answer, and needs no record.
        if not (operation.action == "status" and result.rc in (STATUS_ON, STATUS_OFF)):
            text = "" if result.ok else result.exit_reason or f"exit status {result.rc}"
            fields = {"device": device, "action": operation.action, "target": target, "ok": result.ok, "text": text}
            fields |= {"exec_ms": result.run_ms} | ({"by": on} if on != self.node else {})
            self._host.record("fence_device", fields, self._causes.get(target, ""))
        self._perform(self.core.on_result(call_id, result, now_ms(), epoch_s()))
        self._device_ran(operation, target)
        if run.due:
            self.news.spread_due(target)

    def _device_ran(self, operation: Operation, target: str) -> None:
        """Make the target check its storage if the agent may have cut it off.

        The member that asked for the agent does this, and so does the one that ran it. Either may lose the other.
        """
        unfences = any(each.id == operation.resource and each.unfences for each in self.devices)
        if unfences and operation.action not in HARMLESS:
            self._tasks.start(self.storage.acted(target, self.members().get(target)))

    def _look(self) -> None:
        """Read the configuration again, after new information about agents or devices."""
        if self._document is not None and self._inventory is not None:
            self.on_configuration(self._document, self._inventory)

    def _answered(self, token: int, ok: bool, text: str, devices: str = "") -> None:
        remote = self._answers.pop(token, None)
        if remote is not None:
            if not remote.done():
                remote.set_result((ok, text, devices))
            return
        target = self._tokens.pop(token, "")
        self._host.ended(token, ok, text, devices)
        for listener in self._listeners.pop(target, ()):
            listener(ok, text)

    async def _learn(self, delay_s: float = 0.0) -> None:
        """Ask new agents for their metadata, after `delay_s`."""
        if await self._agents.learn(delay_s):
            self._look()

    async def _run_agent(self, member: str, operation: Operation) -> OperationResult:
        self._last_question -= 1
        return await self._hands.run(self._last_question, member, operation)


def _question(
    device: Device, action: str, target: str | None, limit_ms: int, environment: Mapping[str, str]
) -> Operation:
    name, options = device.rule(action).name, device.options(action, target)
    return Operation(device.agent, name, device.id, options, timeout_ms=limit_ms, environment=environment)


def _params(wish: Wish) -> dict[str, Any]:
    """Return a request for another member. It has an age instead of a time, since the clocks differ."""
    return {**asdict(wish), "ago_ms": now_ms() - wish.began_ms}


def _wish(params: dict[str, Any]) -> Wish:
    """Return the request of another member."""
    return Wish(
        target=str(params["target"]),
        action=FenceAction(str(params["action"])),
        reason=str(params["reason"]),
        delay_ms=int(params["delay_ms"]),
        cause=str(params["cause"]),
        client=str(params["client"]),
        asked=bool(params["asked"]),
        began_ms=now_ms() - max(0, int(params["ago_ms"])),
    )


def _record(event: Event) -> dict[str, Any]:
    return {
        "target": event.target,
        "action": str(event.action),
        "outcome": str(event.outcome),
        "reason": event.reason,
        "device": event.device,
        "text": event.text,
        "began": event.began,
        "ended": event.ended,
        "origin": event.origin,
        "by": event.by,
        "client": event.client,
    }
