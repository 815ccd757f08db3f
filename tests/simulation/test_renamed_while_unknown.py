"""A running resource gets another name while the cluster has no result of it. It stops before the new name starts."""

from collections.abc import Callable

import pytest
from calm_cluster import fence_device, play, primitive, seed_for, set_role

from agents.types import Operation
from crm.simulator.cluster import editing
from crm.simulator.cluster.agents import Temper
from crm.simulator.cluster.box import Box
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course

MONITOR = '<operations><op id="r1-monitor" name="monitor" interval="10s" timeout="30s"/></operations>'
REMOTE = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote">{}</primitive>'
CONNECTIONS = {"remote": REMOTE.format(MONITOR), "remote without a monitor": REMOTE.format("")}
UNIQUE = '<meta_attributes id="u"><nvpair id="u1" name="globally-unique" value="true"/></meta_attributes>'
SHAPES = {
    "primitive": "{}",
    **dict.fromkeys(CONNECTIONS, "{}"),
    "clone": '<clone id="c">{}</clone>',
    "unique clone": f'<clone id="c">{UNIQUE}{{}}</clone>',
}
AGENT_MS = 1_500


def cluster(shape: str, name: str) -> Configuration:
    remote = shape in CONNECTIONS
    renamed = SHAPES[shape].format(primitive(name))
    home = f'<rsc_location id="home" rsc="{name}" node="{"r1" if remote else "n2"}" score="100"/>'
    return Configuration(
        options={"stonith-enabled": "true"},
        resources=[fence_device("n1 n2 n3 r1"), primitive("p0"), renamed, *([CONNECTIONS[shape]] if remote else [])],
        constraints=[] if "clone" in shape else [home],
        primitives=["p0"],
        tops=["p0"],
    )


def running(run: Course, name: str) -> list[str]:
    return [box.name for box in run.world.places if any(each.startswith(name) for each in box.running)]


def refresh(run: Course) -> None:
    run.clients.cleanup(run.world.boxes[1])


def restart_crm_during_stop(run: Course) -> None:
    set_role(run, "primitive", "old", "Stopped")
    run.world.run_for(200)
    run.world.kill_crm(2)


def rename(shape: str, lose_history: Callable[[Course], None], after_ms: int, patch: pytest.MonkeyPatch) -> None:
    def story(run: Course) -> None:
        world, beside = run.world, []
        begun = world.watch.action_begun

        def watched(box: Box, operation: Operation) -> None:
            if operation.resource.startswith("new"):
                beside.extend(running(run, "old"))
            begun(box, operation)

        assert running(run, "old")
        patch.setattr(world.watch, "action_begun", watched)
        patch.setattr(Temper, "takes_ms", lambda *_: AGENT_MS)
        lose_history(run)
        world.run_for(after_ms)
        run.clients.load(world.boxes[1], editing.replacement(cluster(shape, "new")))
        world.run_for(10 * AGENT_MS)
        assert (beside, running(run, "old")) == ([], [])
        assert running(run, "new")
        assert "fence_requested" not in world.watch.counts.events

    assert play(story, cluster(shape, "old"), remotes=int(shape in CONNECTIONS)).failure == "", f"seed {seed_for(3)}"


@pytest.mark.parametrize("after_ms", [0, 500], ids=["before the probes", "during the probes"])
@pytest.mark.parametrize("shape", SHAPES)
def test_after_a_refresh(shape: str, after_ms: int, monkeypatch: pytest.MonkeyPatch) -> None:
    rename(shape, refresh, after_ms, monkeypatch)


def test_after_the_restart_of_its_crm(monkeypatch: pytest.MonkeyPatch) -> None:
    rename("primitive", restart_crm_during_stop, 0, monkeypatch)


@pytest.mark.parametrize("after_ms", [0, 30_000], ids=["at once", "long after the change"])
def test_a_refresh_finds_the_instances_of_a_clone_that_was_unique(
    after_ms: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """They keep their numbers, and only a probe with the number finds them. That probe is the slower one here."""

    def story(run: Course) -> None:
        world, begun, started, last = run.world, run.world.watch.action_begun, [], [""]

        def watched(box: Box, operation: Operation) -> None:
            last[0] = operation.resource
            if operation.action == "start":
                started.append(operation.resource)
            begun(box, operation)

        monkeypatch.setattr(world.watch, "action_begun", watched)
        monkeypatch.setattr(Temper, "takes_ms", lambda *_: AGENT_MS if ":" in last[0] else 10)
        before = [sorted(box.running) for box in world.places]
        if not after_ms:
            refresh(run)
        run.clients.load(world.boxes[1], editing.replacement(cluster("clone", "old")))
        if after_ms:
            world.run_for(after_ms)
            refresh(run)
        world.run_for(10 * AGENT_MS)
        assert (started, [sorted(box.running) for box in world.places]) == ([], before)

    assert play(story, cluster("unique clone", "old")).failure == "", f"seed {seed_for(3)}"


def test_a_refreshed_clone_with_two_instances_on_a_node_becomes_anonymous(monkeypatch: pytest.MonkeyPatch) -> None:
    def clone(unique: bool) -> Configuration:
        values = {"globally-unique": str(unique).lower(), "clone-max": 2, "clone-node-max": 1 + unique}
        pairs = "".join(f'<nvpair id="{name}" name="{name}" value="{value}"/>' for name, value in values.items())
        whole = cluster("clone", "old")
        whole.resources[-1] = (
            f'<clone id="c"><meta_attributes id="u">{pairs}</meta_attributes>{primitive("old")}</clone>'
        )
        for node in ("n1", "n3") if unique else ():
            whole.constraints.append(f'<rsc_location id="not-{node}" rsc="c" node="{node}" score="-INFINITY"/>')
        return whole

    def story(run: Course) -> None:
        world, begun, beside, last = run.world, run.world.watch.action_begun, [], [""]

        def watched(box: Box, operation: Operation) -> None:
            last[0] = operation.resource
            if operation.action == "start":
                beside.append(sum(name.startswith("old") for each in world.places for name in each.running))
            begun(box, operation)

        assert {"old:0", "old:1"} <= world.boxes[2].running.keys()
        monkeypatch.setattr(world.watch, "action_begun", watched)
        monkeypatch.setattr(Temper, "takes_ms", lambda *_: AGENT_MS if last[0] == "old:0" else 10)
        refresh(run)
        run.clients.load(world.boxes[1], editing.replacement(clone(unique=False)))
        world.run_for(10 * AGENT_MS)
        assert max(beside) < 2
        assert len(running(run, "old")) == 2

    assert play(story, clone(unique=True)).failure == "", f"seed {seed_for(3)}"
