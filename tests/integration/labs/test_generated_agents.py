"""The agents of `crm ra new` and of the manual go through a move, a restart in maintenance and a power cut."""

from collections.abc import Callable
from pathlib import Path

import pytest
from conftest import LabCluster, web_service

from agents.runner.paths import AgentPaths
from crm.shell.agent_tester.new import Language, Wishes, make
from crm.shell.lab import cluster

pytestmark = [pytest.mark.integration, pytest.mark.extended, pytest.mark.needs("namespaces", "systemd")]

EXAMPLES = Path(__file__).resolve().parents[3] / "docs/agents/examples"
PLAIN = [f"plain_{language}" for language in Language]
PROMOTABLE = {
    **{f"roles_{language}": "" for language in Language},
    **{name: f"params program={EXAMPLES}/tallyd folder=/var/lib/{name}" for name in ("tally", "tally_py")},
}
MONITORS = "op monitor interval=10s role=Promoted op monitor interval=11s role=Unpromoted"


def output(made: LabCluster, node: str, line: str) -> str:
    return str(cluster.run(made.lab, node, ["sh", "-c", line], capture_output=True, text=True).stdout)


def workers(made: LabCluster, node: str) -> list[str]:
    return output(made, node, "pgrep -fx 'sleep 4321'").split()


def serves(made: LabCluster, node: str) -> bool:
    state = AgentPaths.from_environment(made.lab.environment(node)).rsctmp
    primaries = output(made, node, f"ls {state}/*.promoted; grep -l primary /var/lib/tally*/role")
    return (len(workers(made, node)), len(primaries.split())) == (len(PLAIN), len(PROMOTABLE))


@pytest.mark.timeout(900)
def test_each_agent_moves_and_fails_over_after_a_restart(tmp_path: Path, make_lab: Callable[..., LabCluster]) -> None:
    (tmp_path / "run.sh").write_text("sleep 4321\nexit\n")
    for language in Language:
        make(Wishes(f"plain_{language}", language=language, program=f"/bin/sh {tmp_path}/run.sh"), tmp_path)
        make(Wishes(f"roles_{language}", language=language, promotable=True), tmp_path)
    made = make_lab("own", systemd=True, agents=[tmp_path, EXAMPLES])
    lines = [web_service(made.lab), "location home web-service 10000: n1"]
    for name in PLAIN:
        lines += [f"primitive {name} ocf:own:{name} op monitor interval=10s", f"colocation c-{name} inf: {name} web"]
    for name, parameters in PROMOTABLE.items():
        lines += [
            f"primitive {name} ocf:own:{name} {parameters} {MONITORS}",
            f"clone all-{name} {name} meta promotable=true",
            f"colocation c-{name} inf: all-{name}:Promoted web",
        ]
    made.configure("\n".join(lines))
    made.wait(lambda: serves(made, "n1"), "n1 does not serve")

    refused = made.crm("n2", "ra", "test", f"ocf:own:{PLAIN[0]}", check=False)
    assert refused.returncode != 0 and f"the cluster manages {PLAIN[0]}" in refused.stderr

    made.crm("n1", "--force", "--wait", "resource", "move", "web-service", "n2")
    made.wait(lambda: serves(made, "n2"), "the services have not moved")
    assert workers(made, "n1") == []

    before = workers(made, "n2")
    made.crm("n1", "--wait", "maintenance", "on")
    for node in made.lab.nodes:
        cluster.run(made.lab, node, ["systemctl", "restart", "vigild"]).check_returncode()
        made.wait_formed()
    made.wait_idle("n1")
    made.crm("n1", "--force", "--wait", "maintenance", "off")
    assert serves(made, "n2") and workers(made, "n2") == before

    made.ask("crash", node="n2")
    made.wait(lambda: serves(made, "n1"), "n1 has not taken over")
