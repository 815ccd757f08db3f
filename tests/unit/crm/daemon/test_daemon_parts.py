"""Parts of the daemon by themselves: the journal, the inputs of decisions, the policy worker."""

import asyncio
import bz2
import contextlib
import os
import signal
from collections.abc import Callable
from pathlib import Path

import pytest

from crm.cib import xml
from crm.core.controller.transitions.graph import Graph, parse
from crm.core.events import words
from crm.daemon.base.journal import Journal
from crm.daemon.scheduler import inputs, worker
from crm.daemon.scheduler.client import SURVEYS, PolicyClient
from crm.daemon.scheduler.documents import Documents
from crm.daemon.scheduler.inputs import InputSeries

CIB = b"""<cib validate-with="pacemaker-4.0" have-quorum="1"><configuration><crm_config><cluster_property_set id="o">
<nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/></nodes><resources><primitive id="web" class="ocf" provider="vigil" type="Dummy"/></resources>
<constraints/></configuration><status>
<node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"/></status></cib>"""


def test_events_are_flat_numbered_and_passed_to_all_listeners() -> None:
    journal = Journal("n1")
    heard: list[str] = []
    journal.listeners.append(lambda event: heard.append(event["event"]))
    journal.record("view", {"id": "7.1", "node": "clash"}, "view-7.1")
    second = journal.record("dc", {"dc": "n1"})
    assert heard == ["view", "dc"]
    first = journal.recent()[0]
    assert (first["seq"], first["node"], first["node_"], first["cause"]) == (1, "n1", "clash", "view-7.1")
    assert journal.recent(since_seq=1) == [second]
    assert journal.recent(since_ms=second["time_ms"] + 1) == []
    assert journal.recent(limit=1) == [second]


def test_an_event_reads_as_one_line_of_words() -> None:
    event = Journal("n1").record("fence_requested", {"target": "n2", "reason": "peer is gone", "empty": ""}, "view-7.1")
    assert words.fields(event) == "fence requested target=n2 reason='peer is gone'"
    assert words.line({**event, "action": "reboot"}) == "fencing n2 (reboot): peer is gone [view-7.1]"


def test_inputs_are_kept_with_the_time_of_their_decision_and_numbered_on_after_a_restart(tmp_path: Path) -> None:
    async def write(series: InputSeries, count: int) -> list[str | None]:
        named = [series.offer(CIB, 1_700_000_000 + number) for number in range(count)]
        await series.settled()
        return named

    assert asyncio.run(write(InputSeries(tmp_path), 2)) == ["pe-input-0.bz2", "pe-input-1.bz2"]
    assert asyncio.run(write(InputSeries(tmp_path), 1)) == ["pe-input-2.bz2"]
    names = sorted(path.name for path in tmp_path.glob("*.bz2"))
    assert names == ["pe-input-0.bz2", "pe-input-1.bz2", "pe-input-2.bz2"]
    root = xml.parse(bz2.decompress((tmp_path / "pe-input-1.bz2").read_bytes()))
    assert root.get("execution-date") == "1700000001"


def test_each_series_of_inputs_begins_again_after_its_last_number(tmp_path: Path) -> None:
    series = InputSeries(tmp_path)

    async def write() -> None:
        for _ in range(5):
            for name, limit in (("input", 2), ("warn", 3), ("error", -1)):
                assert series.offer(CIB, 1, name, limit) is not None
        assert series.offer(CIB, 1, "warn", 0) is None
        await series.settled()

    asyncio.run(write())
    counts = {name: len(list(tmp_path.glob(f"pe-{name}-*.bz2"))) for name in ("input", "warn", "error")}
    assert counts == {"input": 2, "warn": 3, "error": 5}


def test_inputs_of_a_burst_are_kept_up_to_a_limit_and_ordinary_ones_are_dropped_first(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(inputs, "WAITING_LIMIT", 3 * len(CIB))
    series = InputSeries(tmp_path)

    async def write() -> list[str | None]:
        named = [series.offer(CIB, 1) for _ in range(4)]
        named += [series.offer(CIB, 1, "error") for _ in range(4)]
        await series.settled()
        return [*named, series.offer(CIB, 1)]

    kept = [f"pe-input-{number}.bz2" for number in range(3)]
    errors = [f"pe-error-{number}.bz2" for number in range(3)]
    assert asyncio.run(write()) == [*kept, None, *errors, None, "pe-input-3.bz2"]
    assert sorted(path.name for path in tmp_path.glob("*.bz2"))[:6] == sorted(kept + errors)


@pytest.mark.parametrize(
    ("options", "series"),
    [("", "input"), ('<nvpair id="o" name="stonith-enabled" value="perhaps"/>', "warn")],
)
def test_the_engine_says_in_which_series_its_input_belongs(options: str, series: str) -> None:
    crm_config = f'<crm_config><cluster_property_set id="s">{options}</cluster_property_set></crm_config>'
    rest = "<nodes/><resources/><constraints/></configuration><status/></cib>"
    document = f"<cib><configuration>{crm_config}{rest}".encode()
    verdict, text = worker.decide(document, 1, Documents())
    assert verdict == worker.OK
    assert parse(text).attributes["series"] == series


class Answers:
    """Collects the answers of a worker. `next` waits for the next answer."""

    def __init__(self) -> None:
        self.queue: asyncio.Queue[tuple[int, Graph | None, str]] = asyncio.Queue()

    def __call__(self, number: int, graph: Graph | None, error: str) -> None:
        self.queue.put_nowait((number, graph, error))

    async def next(self) -> tuple[int, Graph | None, str]:
        async with asyncio.timeout(60):
            return await self.queue.get()


def with_worker(scenario: Callable[[PolicyClient, Answers], object]) -> None:
    pid, channel = worker.fork()

    async def run() -> None:
        answers = Answers()
        client = PolicyClient(answers, pid, channel)
        try:
            await scenario(client, answers)  # type: ignore[misc]
        finally:
            await client.close()

    asyncio.run(run())


def test_the_worker_answers_a_cib_with_a_graph() -> None:
    async def scenario(client: PolicyClient, answers: Answers) -> None:
        client.ask(7, CIB, 1_700_000_000)
        number, graph, error = await answers.next()
        assert (number, error) == (7, "") and graph is not None
        assert {"web_start_0"} <= {synapse.action.key for synapse in graph.synapses}

    with_worker(scenario)


def test_an_error_in_the_handler_of_an_answer_is_reported() -> None:
    async def run() -> None:
        told: asyncio.Queue[object] = asyncio.Queue()
        asyncio.get_running_loop().set_exception_handler(lambda _, context: told.put_nowait(context.get("exception")))

        def fails(number: int, graph: Graph | None, error: str) -> None:
            raise ValueError("a fault of our own")

        client = PolicyClient(fails, *worker.fork())
        try:
            client.ask(1, CIB, 1)
            async with asyncio.timeout(60):
                assert str(await told.get()) == "a fault of our own"
        finally:
            with contextlib.suppress(ValueError):
                await client.close()

    asyncio.run(run())


def test_the_answer_tells_why_a_node_is_to_be_fenced() -> None:
    lost = CIB.replace(b'"n1"/></nodes>', b'"n1"/><node id="2" uname="n2"/></nodes>')
    lost = lost.replace(b'value="false"', b'value="true"')
    lost = lost.replace(b"<resources>", b'<resources><primitive id="power" class="stonith" type="fence_vigil_lab"/>')
    state = b'<node_state id="2" uname="n2" in_ccm="false" crmd="offline" join="down" expected="member"/></status>'

    async def scenario(client: PolicyClient, answers: Answers) -> None:
        client.ask(7, lost.replace(b"</status>", state), 1_700_000_000)
        _, answer, error = await answers.next()
        assert answer is not None, error
        reasons = [each.action.reason for each in answer.synapses if each.action.task == "stonith"]
        assert reasons == ["peer is no longer part of the cluster"]

    with_worker(scenario)


def test_the_worker_describes_the_cluster_for_metrics_and_goes_on_deciding() -> None:
    async def scenario(client: PolicyClient, answers: Answers) -> None:
        text = await client.describe(CIB, 1_700_000_000)
        assert text is not None and 'ha_cluster_pacemaker_nodes{node="n1",type="member",status="online"} 1' in text
        client.ask(1, CIB, 1_700_000_000)
        assert await client.describe(CIB, 1_700_000_000) is None, "a decision goes first"
        assert (await answers.next())[1] is not None
        assert client.decisions == 1 and client.last_decision_s > 0
        assert await client.describe(b"<cib", 1) is None

    with_worker(scenario)


def test_an_unreadable_document_gets_an_error_answer() -> None:
    async def scenario(client: PolicyClient, answers: Answers) -> None:
        client.ask(1, b"<cib", 1)
        number, graph, error = await answers.next()
        assert number == 1 and graph is None and "CibSyntaxError" in error
        client.ask(2, CIB, 1)
        assert (await answers.next())[1] is not None, "the worker goes on"

    with_worker(scenario)


def test_a_worker_that_is_not_needed_ends_and_comes_back_for_a_need_or_a_question() -> None:
    async def until_gone(client: PolicyClient) -> None:
        async with asyncio.timeout(60):
            while client.pid or client.busy:  # noqa: ASYNC110
                await asyncio.sleep(0)

    async def scenario(client: PolicyClient, answers: Answers) -> None:
        client.keep_while(lambda: False, idle_s=0)
        await until_gone(client)
        client.prepare()
        assert not client.busy
        assert await client.describe(CIB, 1) is not None
        await until_gone(client)
        client.keep_while(lambda: True)
        client.prepare()
        assert client.busy
        client.ask(1, CIB, 1)
        assert (await answers.next())[1] is not None

    with_worker(scenario)


@pytest.mark.parametrize("program", ["/nonexistent/python", "/bin/false"])
def test_a_dc_that_cannot_start_a_worker_still_decides(monkeypatch: pytest.MonkeyPatch, program: str) -> None:
    async def scenario(client: PolicyClient, answers: Answers) -> None:
        assert await client.describe(CIB, 1) is not None
        os.kill(client.pid, signal.SIGKILL)
        assert await client.describe(CIB, 1) is None
        with monkeypatch.context() as broken:
            broken.setattr("sys.executable", program)
            assert await client.describe(CIB, 1) is not None and client.cannot_start
            client.prepare()
            client.ask(1, CIB, 1)
            _, graph, error = await answers.next()
        assert graph is not None and client.pid == 0, error
        assert "web_start_0" in {synapse.action.key for synapse in graph.synapses}
        client.ask(2, CIB, 1)
        assert (await answers.next())[1] is not None and client.pid and not client.cannot_start

    with_worker(scenario)


def test_a_killed_worker_fails_its_request_and_is_replaced() -> None:
    async def scenario(client: PolicyClient, answers: Answers) -> None:
        assert await client.describe(CIB, 1) is not None
        before = client.pid
        os.kill(before, signal.SIGKILL)
        client.ask(1, CIB, 1)
        number, graph, error = await answers.next()
        assert number == 1 and graph is None and "policy worker" in error
        client.ask(2, CIB, 1)
        number, graph, error = await answers.next()
        assert number == 2 and graph is not None, error
        assert client.pid not in (0, before)

    with_worker(scenario)


def test_a_worker_that_hangs_is_replaced_and_its_question_is_answered() -> None:
    async def scenario(client: PolicyClient, answers: Answers) -> None:
        told: list[str] = []
        client.on_replaced = told.append
        assert await client.describe(CIB, 1) is not None
        os.kill(before := client.pid, signal.SIGSTOP)
        client.ask(1, CIB, 1)
        assert (await answers.next())[1] is not None
        assert client.pid not in (0, before) and told == ["it has shown no progress for 3 s"]

    with_worker(scenario)


def test_the_health_is_judged_although_the_worker_never_has_time(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(client: PolicyClient, answers: Answers) -> None:
        monkeypatch.setattr(PolicyClient, "busy", True)
        monkeypatch.setattr("crm.daemon.scheduler.client.answer_once", lambda *_: (worker.OK, b"picture"))
        found = [await client.survey(CIB, 1) for _ in range(SURVEYS)]
        assert found == [*[None] * (SURVEYS - 1), b"picture"]

    with_worker(scenario)


def test_a_member_without_a_worker_finds_out_that_none_could_start(monkeypatch: pytest.MonkeyPatch) -> None:
    async def scenario(client: PolicyClient, answers: Answers) -> None:
        monkeypatch.setattr("sys.executable", "/bin/false")
        monkeypatch.setattr("crm.daemon.scheduler.client.PROOF_S", 0)
        client.keep_while(lambda: False, idle_s=0)
        async with asyncio.timeout(60):
            while not client.cannot_start:  # noqa: ASYNC110
                await asyncio.sleep(0)
        assert client.decisions == 0

    with_worker(scenario)
