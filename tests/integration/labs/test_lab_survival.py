"""Two machines, a web service, and everything that can go wrong with one of them.

Every test checks that the service answers or comes back, and it is never up on both nodes. The web server listens on
all addresses of its node, so a client that asks each node's own address sees where it runs, whatever the virtual
address does.
"""

import fcntl
import itertools
import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest
from conftest import CLOSE_MS, UNHURRIED, LabCluster, web_service

from crm.shell.lab import cluster
from crm.shell.lab.layout import TieBreaker, Timers

KILLS = 10
PATIENT = Timers(keepalive_ms=500, warntime_ms=6000, deadtime_ms=15_000, initdead_ms=20_000)
RESTART_GRACE = "60s"
"""A daemon that was killed should be back before its node counts as dead or lost, also on a busy machine."""
OVERLAP_WINDOW_S = 0.1
FIFREEZE, FITHAW = 0xC0045877, 0xC0045878
"""The requests that fsfreeze(8) sends, from linux/fs.h."""
pytestmark = pytest.mark.needs("namespaces")
MakeLab = Callable[..., LabCluster]


@pytest.fixture
def web(request: pytest.FixtureRequest, make_lab: MakeLab) -> LabCluster:
    """Provide two nodes with a ping tie-breaker, a power switch and a running service. Tests marked `patient` get
    longer timers.
    """
    made = make_lab(timers=PATIENT if request.node.get_closest_marker("patient") else UNHURRIED)
    made.configure(web_service(made.lab))
    made.watch()
    made.first_answer(0.0)
    made.wait_idle("n1")
    return made


@contextmanager
def never_on_two(made: LabCluster) -> Iterator[None]:
    """Poll the own addresses of both nodes, and check that their answers never interleave closely."""
    for node in made.lab.nodes:
        made.watch(node, address=made.lab.address(node), interval_ms=CLOSE_MS)
    yield
    first, second = (
        [at for at, _ in made.ask("probe-report", name=node, stop=True)["answers"]] for node in made.lab.nodes
    )
    assert not interleaved(first, second), "the service was up on both nodes at one time"


def interleaved(first: list[float], second: list[float]) -> bool:
    """Return whether an answer of one node lies between two close answers of the other node."""
    for mine, others in ((first, second), (second, first)):
        position = 0
        for before, after in itertools.pairwise(mine):
            if after - before > OVERLAP_WINDOW_S:
                continue
            while position < len(others) and others[position] <= before:
                position += 1
            if position < len(others) and others[position] < after:
                return True
    return False


def test_interleaving_is_seen_and_a_handover_is_not() -> None:
    assert interleaved([1.0, 1.01, 1.02], [1.005])
    assert interleaved([5.0], [4.99, 5.01])
    assert not interleaved([1.0, 1.01], [2.0, 2.01])
    assert not interleaved([1.0, 1.01, 3.0], [2.0])


@pytest.mark.extended
@pytest.mark.patient
@pytest.mark.parametrize("role", ["vigild", "messaging", "crm", "web"])
def test_killing_one_kind_of_process_ten_times_loses_nothing(web: LabCluster, role: str) -> None:
    web.crm("n1", "configure", "property", f"crm-restart-grace={RESTART_GRACE}")
    web.crm("n1", "resource", "meta", "web", "set", "migration-threshold", "INFINITY")  # Five crashes would move it.
    with never_on_two(web):
        for round_number in range(KILLS):
            node = web.server() if round_number % 2 == 0 or role == "web" else web.other(web.server())
            web.crm(web.other(node), "configure", "property", f"cluster-name=round-{round_number}")
            web.kill(node, role)
            web.first_answer(time.time())
            for each in web.lab.nodes:
                with cluster.api(web.lab, each) as client:
                    shown = client.call("cib.query", scope="crm_config")["xml"]
                assert f'value="round-{round_number}"' in shown, f"{each} lost an acknowledged change"
            web.wait_idle("n1")


@pytest.mark.workload("an address with a web server")
def test_a_power_cut_moves_the_service_once_and_a_return_moves_nothing(web: LabCluster) -> None:
    victim = web.server()
    survivor = web.other(victim)
    with never_on_two(web):
        at = web.ask("crash", node=victim)["at"]
        web.first_answer(at, by=survivor)
        assert victim in web.fenced_since(at), "nothing may start before the power switch has confirmed"
        web.ask("power-on", node=victim)
        back = time.time()
        web.wait(lambda: web.online() == {"n1", "n2"}, f"{victim} has not rejoined")
        web.wait_idle(survivor)
    assert {node for _, node in web.answers(back)} == {survivor}


def test_a_partition_leaves_the_service_with_the_side_that_sees_the_ping_node(web: LabCluster) -> None:
    victim = web.server()
    survivor = web.other(victim)
    web.watch(interval_ms=CLOSE_MS)
    web.watch("cut", device="lan1", interval_ms=CLOSE_MS)
    cut = web.ask("partition", nodes=[victim])["at"]
    first, _ = web.first_answer(cut, by=survivor)
    assert victim in web.fenced_since(cut)
    last = max((at for at, _ in web.answers(cut, name="cut")), default=cut)
    assert last < first, "both sides answered on the virtual address"
    web.ask("heal")
    web.ask("power-on", node=victim)
    web.wait(lambda: web.online() == {"n1", "n2"}, f"{victim} has not rejoined after the partition healed")
    web.wait_idle(survivor)
    assert web.server() == survivor


def test_a_node_cut_off_without_the_service_is_fenced_and_the_service_stays(web: LabCluster) -> None:
    server = web.server()
    victim = web.other(server)
    cut = web.ask("partition", nodes=[victim])["at"]
    web.wait(lambda: victim in web.fenced_since(cut), f"{victim} was not fenced")
    web.wait_idle(server)
    assert {node for _, node in web.answers(cut)} == {server}


def test_a_paused_node_is_fenced_and_comes_back_clean(make_lab: MakeLab) -> None:
    made = make_lab()
    made.configure(web_service(made.lab, action="reboot"))
    made.watch()
    made.first_answer(0.0)
    made.wait_idle("n1")
    victim = made.server()
    survivor = made.other(victim)
    with never_on_two(made):
        at = made.ask("pause", node=victim)["at"]
        made.first_answer(at, by=survivor)
        assert victim in made.fenced_since(at)
        made.ask("resume", node=victim)
        made.wait(lambda: made.online() == {"n1", "n2"}, f"{victim} has not come back")
        made.wait_idle(survivor)
    assert made.server() == survivor


def test_a_split_without_tie_breaker_ends_with_one_owner(make_lab: MakeLab) -> None:
    made = make_lab(tie_breaker=TieBreaker.NONE)
    made.configure(web_service(made.lab))
    made.watch()
    made.first_answer(0.0)
    made.wait_idle("n1")
    with never_on_two(made):
        cut = made.ask("partition", nodes=["n2"])["at"]
        made.wait(lambda: bool(made.fenced_since(cut)), "neither side was fenced")
        left = [node for node in made.lab.nodes if node not in made.fenced_since(cut)]
        assert len(left) == 1, "both nodes were fenced"
        made.wait_idle(left[0])
        device = "lan1" if left == ["n2"] else None
        made.watch("left", device=device)
        made.wait(lambda: bool(made.answers(cut, name="left")), "the survivor does not serve")


def test_without_a_fence_device_nothing_starts_and_status_says_why(make_lab: MakeLab) -> None:
    made = make_lab()
    text = web_service(made.lab, fencing=False).replace("stonith-enabled=false", "stonith-enabled=true")
    made.crm("n1", "configure", "load", "update", "-", text=text)
    made.wait_idle("n1")
    assert not any(made.pids_of(node).get("web") for node in made.lab.nodes), "something was started"
    said = made.crm("n1", "status").stdout
    assert "stonith" in said.lower() or "fencing" in said.lower(), said
    assert "Stopped" in said and "Started" not in said, said


def test_standby_moves_the_service_and_online_takes_the_node_back(web: LabCluster) -> None:
    first = web.server()
    second = web.other(first)
    began = time.time()
    with never_on_two(web):
        web.crm(first, "node", "standby", first)
        web.first_answer(began, by=second)
        web.crm(first, "node", "online", first)
        web.wait_idle(second)
    assert web.server() == second, "stickiness keeps it where it is"


def test_a_clean_shutdown_moves_the_service_without_fencing(web: LabCluster) -> None:
    first = web.server()
    second = web.other(first)
    began = time.time()
    with never_on_two(web):
        web.ask("power-off", node=first)
        web.first_answer(began, by=second)
    assert not web.fenced_since(began)


def test_a_clean_stop_stops_the_watchdog_on_which_the_others_rely(make_lab: MakeLab) -> None:
    made = make_lab(nodes=3, tie_breaker=TieBreaker.NONE, watchdog_ms=30_000)
    running = made.lab.run_dir("n1") / "watchdog"  # it stays while the device counts down
    made.wait(running.exists, "the watchdog of n1 does not count")
    made.crm("n1", "cluster", "stop")
    made.wait(lambda: "everything has ended" in made.lab.log("n1").read_text(), "the daemons of n1 do not end")
    assert not running.exists()


def test_a_failed_service_is_restarted_in_place(web: LabCluster) -> None:
    node = web.server()
    web.kill(node, "web")
    web.wait_idle(node)
    assert web.server() == node
    assert "web" in web.crm(node, "status").stdout
    counted = web.crm(node, "resource", "failcount", "web", "show", node)
    assert "name=fail-count-web value=1" in counted.stdout


@contextmanager
def frozen_state_folder(made: LabCluster, node: str) -> Iterator[None]:
    """Move the state folder of a node to a file system of its own, and freeze that as a hypervisor does."""
    state, image = made.lab.state_dir(node), made.lab.node_folder(node) / "state.img"
    move = (
        f"truncate -s 32M {image} && mkfs.ext4 -q {image} && mkdir /run/frozen && mount -o loop {image} /run/frozen && "
        f"cp -a {state}/. /run/frozen && mount --bind /run/frozen {state}"
    )
    cluster.run(made.lab, node, ["sh", "-c", move]).check_returncode()
    # This descriptor can thaw the file system even if the node has been fenced.
    folder = os.open(f"/proc/{made.pids_of(node)['vigild'][0]}/root/run/frozen", os.O_RDONLY)
    assert os.fstatvfs(folder).f_blocks * os.fstatvfs(folder).f_frsize <= 32 << 20, "this is another file system"
    fcntl.ioctl(folder, FIFREEZE, 0)
    try:
        yield
    finally:
        fcntl.ioctl(folder, FITHAW, 0)
        os.close(folder)


def test_a_node_whose_disk_is_frozen_stays_and_blocks_no_change(web: LabCluster) -> None:
    frozen = web.server()
    other = web.other(frozen)
    began = time.time()
    with frozen_state_folder(web, frozen):
        web.ask("power-off", node=other)
        web.wait(lambda: cluster.status(web.lab, other) is None, f"{other} does not end")
        web.ask("power-on", node=other)
        web.wait_formed()
        changed = web.crm(other, "configure", "primitive", "extra", "ocf:vigil:Dummy", check=False)
        assert changed.returncode == 1
        assert f"cannot be saved on {frozen}" in changed.stdout + changed.stderr
        status = " ".join(web.crm(other, "status").stdout.split())
        assert f"cannot be saved on {frozen}" in status
        assert "until that disk answers again" in status
        web.wait(lambda: bool(web.place("extra")), "the change takes no effect")
    web.wait(lambda: "cannot be saved" not in web.crm(other, "status").stdout, "the warning stays")
    web.crm(other, "resource", "stop", "extra")
    assert web.server() == frozen
    assert not web.fenced_since(began)


@pytest.mark.needs("nft")
def test_ten_percent_packet_loss_kills_no_node(web: LabCluster) -> None:
    at = time.time()
    web.ask("loss", percent=10)
    server = web.server()
    watched_until = at + 5.0
    web.first_answer(watched_until)
    assert not web.fenced_since(at)
    web.ask("heal")
    assert web.server() == server
