"""A node was cut off from its storage in a split. It must not take the storage back while the other side uses it."""

import pytest
from calm_cluster import play, primitive, seed_for

from crm.cib.operations import Kind, Operation
from crm.daemon.node.assembly import Node
from crm.simulator.cluster.configuration import Configuration
from crm.simulator.cluster.course import Course

STORAGE = (
    '<primitive id="storage" class="stonith" type="fence_storage">'
    '<meta_attributes id="m"><nvpair id="m1" name="provides" value="unfencing"/></meta_attributes>'
    '<instance_attributes id="s"><nvpair id="s1" name="pcmk_host_list" value="n1 n2 n3"/>{}</instance_attributes>'
    "</primitive>"
)
EDITED = STORAGE.format('<nvpair id="s2" name="devices" value="/dev/sdc"/>')
FABRIC = STORAGE.format("").replace('id="', 'id="b-')
LEVELS = [f'<fencing-level id="l{n}" target="n{n}" index="1" devices="storage,b-storage"/>' for n in (1, 2)]
REASONS = ["crm restarts", "device is edited", "node boots"]
"""Events after which a node may want to unfence itself."""


def cluster(policy: str, scores: dict[str, int]) -> Configuration:
    return Configuration(
        options={"stonith-enabled": "true", "no-quorum-policy": policy},
        resources=[STORAGE.format(""), primitive("p0")],
        constraints=[f'<rsc_location id="at-{k}" rsc="p0" node="{k}" score="{v}"/>' for k, v in scores.items()],
        primitives=["p0"],
        tops=["p0"],
        storage=True,
    )


def split(run: Course) -> None:
    run.world.network.cut = {(a, b) for a in run.world.boxes for b in run.world.boxes if (a == 1) != (b == 1)}
    run.world.run_for(30_000)


def happen(run: Course, reason: str, node_id: int) -> None:
    async def edit(node: Node) -> None:
        await node.cib.request(Operation(Kind.MODIFY, xml=EDITED, scope="resources"))

    if reason == "crm restarts":
        run.world.kill_crm(node_id)
    elif reason == "device is edited":
        run.clients.ask(run.world.boxes[node_id], edit)
    else:
        run.world.cut_power(node_id)
        run.world.power_on(node_id)


def with_storage(run: Course) -> list[str]:
    return [box.name for box in run.world.places if box.storage]


@pytest.mark.parametrize("policy", ["freeze", "demote", "stop"])
@pytest.mark.parametrize("reason", REASONS)
def test_a_node_without_quorum_stays_cut_off(reason: str, policy: str) -> None:
    seen: list[list[str]] = []

    def story(run: Course) -> None:
        split(run)
        happen(run, reason, 1)
        run.world.run_for(60_000)
        seen.extend([with_storage(run), [box.name for box in run.world.places if "p0" in box.running]])

    assert play(story, cluster(policy, {"n1": 100, "n3": 5})).failure == "", f"seed {seed_for(3)}"
    assert seen == [["n2", "n3"], ["n3"]]


@pytest.mark.parametrize("fabrics", [1, 2])
@pytest.mark.parametrize("pause_ms", [0, 40_000])
@pytest.mark.parametrize("second", REASONS[:2])
@pytest.mark.parametrize("first", REASONS[:2])
def test_two_nodes_with_quorum_never_both_get_the_storage_back(
    first: str, second: str, pause_ms: int, fabrics: int
) -> None:
    seen: list[list[str]] = []

    def story(run: Course) -> None:
        split(run)
        seen.append(with_storage(run))
        happen(run, first, 1)
        run.world.run_for(pause_ms)
        happen(run, second, 2)
        run.world.run_for(60_000)
        seen.append(with_storage(run))

    configuration = cluster("stop", {"n2": 100})
    if fabrics == 2:
        configuration.resources.append(FABRIC)
        configuration.levels = LEVELS
    assert play(story, configuration, size=2).failure == "", f"seed {seed_for(2)}"
    assert seen[0] == [], "each has cut the other one off"
    assert len(seen[1]) <= 1, seen


@pytest.mark.parametrize("target", [None, "other"])
def test_a_cleared_fencing_history_still_knows_who_was_only_cut_off(target: str | None) -> None:
    seen: list[list[str]] = []

    async def clear(node: Node) -> None:
        await node.fencing.forget(target and ("n2" if node.settings.node_id == 1 else "n1"))

    def story(run: Course) -> None:
        split(run)
        for node_id in (1, 2):
            run.clients.ask(run.world.boxes[node_id], clear)
            run.world.run_for(1_000)
            happen(run, "device is edited", node_id)
            run.world.run_for(40_000)
        seen.append(with_storage(run))

    assert play(story, cluster("stop", {"n2": 100}), size=2).failure == "", f"seed {seed_for(2)}"
    assert len(seen[0]) <= 1, seen


@pytest.mark.parametrize("reason", REASONS[:2])
def test_parts_that_ignore_quorum_never_both_get_the_storage_back(reason: str) -> None:
    seen: list[list[str]] = []

    def story(run: Course) -> None:
        split(run)
        seen.append(with_storage(run))
        for node_id in (1, 2):
            happen(run, reason, node_id)
            run.world.run_for(40_000)
        seen.append(with_storage(run))

    assert play(story, cluster("ignore", {"n2": 100})).failure == "", f"seed {seed_for(3)}"
    assert seen[0] == [], "each part has cut the other one off"
    assert seen[1] == ["n1"] or "n1" not in seen[1], seen
