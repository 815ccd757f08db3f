"""Labs for the tests of `crm fencing setup`."""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import cycle

from conftest import LabCluster
from fence_parts.plug import Imitation, serving

from crm.api.status_answer import StatusAnswer
from crm.shell.lab import cluster

SERVICE = "primitive shop ocf:vigil:Dummy op monitor interval=10s\nlocation shop-n2 shop 10: n2\n"


@contextmanager
def plugged(made: LabCluster) -> Iterator[tuple[dict[str, Imitation], dict[str, str]]]:
    """Give each node of a lab on loopback a plug. Yield the plugs and their addresses."""

    def switch(node: str, state: str) -> None:
        made.ask("crash" if state == "off" else "power-on", node=node)

    with ExitStack() as stack:
        plugs = {
            node: stack.enter_context(serving(Imitation(firmware, partial(switch, node))))
            for node, firmware in zip(made.lab.nodes, cycle(("tasmota", "shelly2")))
        }
        yield plugs, {node: f"127.0.0.1:{plug.port}" for node, plug in plugs.items()}


def setup(made: LabCluster, *words: str) -> str:
    return made.crm("n1", "fencing", "setup", *words, text="").stdout


def setup_with_test(made: LabCluster, *words: str, node: str = "n1") -> str:
    """Set up with the test, which ends the command with its node. Return the output, when all nodes are back."""
    before = incarnation(made, node)
    ended = made.crm(node, "fencing", "setup", *words, "--test", text="", check=False)
    assert "If this session ends" in ended.stdout and "has failed" not in ended.stderr, ended.stdout + ended.stderr
    await_restart(made, node, before)
    return ended.stdout


def incarnation(made: LabCluster, node: str) -> int | None:
    """Return the incarnation of a node, as another one knows it."""
    with cluster.api(made.lab, next(each for each in made.lab.nodes if each != node)) as client:
        return StatusAnswer.ask(client).find_incarnation(node)


def await_restart(made: LabCluster, node: str, before: int | None) -> None:
    made.wait(lambda: incarnation(made, node) not in (None, before), f"{node} has not restarted")
    made.wait_formed()


def refusal(made: LabCluster, *words: str) -> str:
    ended = made.crm("n1", "fencing", "setup", *words, text="", check=False)
    assert ended.returncode != 0, ended.stdout
    return ended.stdout + ended.stderr


def devices(made: LabCluster) -> list[str]:
    with cluster.api(made.lab, "n1") as client:
        return sorted(each["id"] for each in client.call("fencing.devices")["devices"])
