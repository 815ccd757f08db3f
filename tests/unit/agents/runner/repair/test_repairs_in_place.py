"""When a node repairs a resource in place, with a made-up agent and a database of dpkg in a folder."""

import asyncio
import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from ipaddress import ip_interface
from types import SimpleNamespace

import pytest

from agents.checks import replaced_programs
from agents.checks.port_probe import Answer
from agents.checks.problem import Unmet
from agents.runner.containers.engine import Container
from agents.runner.repair import containers, firewall_rules, packages, repair_context
from agents.runner.repair.addresses import Addresses
from agents.types import AgentId, OcfCode, Operation, OperationResult
from crm.health.checks.firewalls import Door, Firewalls

ADDRESS = Operation(AgentId("ocf", "vigil", "IPaddr"), "monitor", "ip", {"ip": "192.0.2.9"}, interval_ms=1000)
UNIT = Operation(AgentId("systemd", "", "shop"), "monitor", "shop", interval_ms=1000)
STOPPED = OperationResult(OcfCode.NOT_RUNNING)
CRASHED = OperationResult(OcfCode.NOT_RUNNING, exit_reason="the unit failed: signal")


@pytest.fixture
def node():
    made = SimpleNamespace(runs=False, holds=True, starts=0, now_s=0.0)

    async def run(operation):
        made.starts += operation.action == "start"
        made.runs |= operation.action == "start"
        return OperationResult(OcfCode.OK) if made.runs else STOPPED

    made.duty = repair_context.RepairContext(
        run, lambda: made.holds, lambda _: None, lambda _: None, lambda: made.now_s
    )
    return made


def remove(node, times):
    async def work():
        addresses, results = Addresses(lambda _: None), []
        for _ in range(times):
            node.runs = False
            results.append((await addresses.monitor(node.duty, ADDRESS)).ok)
        addresses.close()
        return results

    return asyncio.run(work())


def test_repeated_removals_are_a_finding_for_an_hour(node):
    assert remove(node, 2) == [True, True] and not node.duty.obstacles()
    remove(node, 1)
    assert [each.code for each in node.duty.obstacles()] == [Unmet.REMOVED]
    node.now_s += repair_context.REPEATED_S
    assert not node.duty.obstacles()


def test_a_manager_that_never_gives_up_fails_the_monitor(node):
    assert remove(node, repair_context.HOPELESS + 1) == [True] * repair_context.HOPELESS + [False]


def test_a_repair_waits_for_the_nodes_own_address_and_yields_to_a_stop(node):
    async def work(end):
        addresses, node.runs = Addresses(lambda _: None), False
        addresses.on_address(ip_interface("192.0.2.1/24"), False)
        monitor = asyncio.create_task(addresses.monitor(node.duty, ADDRESS))
        await asyncio.sleep(0)
        assert not node.runs
        end(addresses)
        result = await monitor
        addresses.close()
        return result.ok

    assert asyncio.run(work(lambda each: each.on_address(ip_interface("192.0.2.77/24"), True)))
    assert not asyncio.run(work(lambda _: setattr(node, "holds", False)))
    assert node.starts == 1


def test_a_spare_notices_only_its_services_address_and_only_until_the_start():
    async def work():
        noticed = []
        addresses = Addresses(lambda _: None, noticed.append)
        addresses.watch_stopped(ADDRESS)
        for text, is_new in (("192.0.2.1/24", True), ("192.0.2.9/24", False), ("192.0.2.9/32", True)):
            addresses.on_address(ip_interface(text), is_new)
        addresses.forget("ip")
        addresses.on_address(ip_interface("192.0.2.9/24"), True)
        addresses.close()
        return noticed

    assert asyncio.run(work()) == ["ip"]


@contextmanager
def locked(path):
    holder = (
        f"import fcntl; file = open({str(path)!r}, 'w'); fcntl.lockf(file, fcntl.LOCK_EX); print(flush=True); input()"
    )
    with subprocess.Popen([sys.executable, "-c", holder], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        try:
            yield
        finally:
            process.communicate(b"\n")


class Dpkg:
    def __init__(self, root, systemctl="true"):
        self.folder = root / "var/lib/dpkg"
        (self.folder / "info").mkdir(parents=True)
        self.packages = packages.Packages(systemctl, {"PATH": os.defpath}, root)
        for name, file in {
            "shop": "/lib/systemd/system/shop.service",
            "shop-data": "/opt/x",
            "other": "/opt/y",
        }.items():
            (self.folder / f"info/{name}.list").write_text(f"{file}\n")
            os.utime(self.folder / f"info/{name}.list", (0, 0))

    def works_on(self, unfinished, state="unpacked"):
        entries = (
            f"Package: {name}\nStatus: install ok {state if name == unfinished else 'installed'}\nVersion: 1\n"
            f"Source: {name.partition('-')[0]}\nArchitecture: all\nMaintainer: x\nDescription: x\n\n"
            for name in ("shop", "shop-data", "other")
        )
        (self.folder / "status").write_text("".join(entries))

    def runs_for(self, package):
        (self.folder / "updates").mkdir(exist_ok=True)
        (self.folder / "updates/tmp.i").write_text(f"Package: {package}\n")

    def ends(self):
        (self.folder / "updates/tmp.i").unlink()

    def monitor(self, node, result=STOPPED):
        return asyncio.run(self.packages.after_monitor(node.duty, "shop.service", UNIT, result)).ok


@pytest.mark.needs("dpkg-query")
@pytest.mark.parametrize("package", ["shop", "shop-data", "other"])
def test_a_stopped_unit_waits_for_a_package_that_concerns_it(node, tmp_path, package):
    dpkg = Dpkg(tmp_path)
    dpkg.works_on(package)
    if package == "other":
        (dpkg.folder / "info/other.prerm").write_text("# see our shop\necho 'Visit the shop'\n")
        assert not dpkg.monitor(node)
        (dpkg.folder / "info/other.prerm").write_text("deb-systemd-invoke stop 'shop.service'\n")
    assert dpkg.monitor(node) and not node.starts
    assert [each.code for each in node.duty.obstacles()] == [Unmet.BEING_UPGRADED]
    dpkg.works_on("")
    assert dpkg.monitor(node) and node.starts == 1 and not node.duty.obstacles()


@pytest.mark.needs("dpkg-query")
@pytest.mark.parametrize(("script", "waits"), [("mode=shop", False), ("systemctl --quiet stop \\\n  shop", True)])
def test_a_unit_that_has_failed_waits_only_for_a_script_that_gives_it_orders(node, tmp_path, script, waits):
    dpkg = Dpkg(tmp_path)
    dpkg.works_on("other")
    (dpkg.folder / "info/other.postinst").write_text(f"{script}\n")
    assert dpkg.monitor(node, OperationResult(OcfCode.NOT_RUNNING, exit_reason="the unit failed: signal")) == waits
    assert dpkg.monitor(node)


@pytest.mark.needs("dpkg-query")
def test_a_unit_waits_for_the_package_at_the_end_of_a_chain_of_requirements(node, tmp_path):
    systemctl = tmp_path / "systemctl"
    systemctl.write_text(
        "#!/bin/sh\ncase $4 in shop.*) echo Requires=mid.service ;; mid.*) echo BindsTo=shop.service base.service ;; "
        "base.*) echo FragmentPath=/opt/y ;; esac\n"
    )
    systemctl.chmod(0o755)
    dpkg = Dpkg(tmp_path, str(systemctl))
    dpkg.works_on("other")
    assert dpkg.monitor(node) and not node.starts


@pytest.mark.needs("dpkg-query")
def test_the_wait_ends_with_its_limit_and_needs_a_dpkg_that_works(node, tmp_path):
    dpkg = Dpkg(tmp_path)
    dpkg.works_on("shop")
    assert dpkg.monitor(node)
    node.now_s += packages.LIMIT_S
    assert not dpkg.monitor(node)
    os.utime(dpkg.folder / "status", (0, 0))
    assert not dpkg.monitor(node) and not node.starts and not node.duty.obstacles()


@pytest.mark.needs("dpkg-query")
@pytest.mark.parametrize("state", ["half-configured", "half-installed"])
def test_a_package_that_dpkg_has_given_up_excuses_no_crash(node, tmp_path, state):
    dpkg = Dpkg(tmp_path)
    dpkg.works_on("shop", state)
    with locked(dpkg.folder / "lock-frontend"):
        assert not dpkg.monitor(node, CRASHED) and not dpkg.monitor(node), "apt only holds its lock"
        dpkg.runs_for("other")
        assert not dpkg.monitor(node, CRASHED)
        dpkg.runs_for("shop")
        assert dpkg.monitor(node, CRASHED) and not node.starts


@pytest.mark.needs("dpkg-query")
def test_a_lock_does_not_revive_an_installation_that_has_ended_long_ago(node, tmp_path):
    dpkg = Dpkg(tmp_path)
    dpkg.works_on("shop")
    os.utime(dpkg.folder / "status", (0, 0))
    with locked(dpkg.folder / "lock-frontend"):
        assert not dpkg.monitor(node, CRASHED)


@pytest.mark.needs("dpkg-query")
def test_the_unit_starts_as_soon_as_a_failed_upgrade_is_over(node, tmp_path):
    dpkg = Dpkg(tmp_path)
    dpkg.works_on("shop", "half-configured")
    with locked(dpkg.folder / "lock-frontend"):
        dpkg.runs_for("shop")
        assert dpkg.monitor(node)
        dpkg.ends()
        assert dpkg.monitor(node) and not node.starts, "apt may call dpkg again"
    assert dpkg.monitor(node) and node.starts == 1 and not node.duty.obstacles()


def test_with_rpm_a_clean_stop_waits_for_the_lock_and_a_crash_does_not(node, tmp_path):
    manager, lock = Dpkg(tmp_path), tmp_path / "var/lib/rpm/.rpm.lock"
    lock.parent.mkdir()
    with locked(lock):
        assert not manager.monitor(node, CRASHED)
        assert manager.monitor(node) and not node.starts
    assert manager.monitor(node) and node.starts == 1


def test_a_program_counts_as_replaced_only_by_another_one(tmp_path):
    program = tmp_path / "server"
    shutil.copy("/bin/cat", program)
    with subprocess.Popen([program], stdin=subprocess.PIPE) as process:
        for added, expected in ((b"", []), (b"new", [str(program)])):
            content = program.read_bytes()
            program.unlink()
            program.write_bytes(content + added)
            assert replaced_programs.programs([process.pid]) == expected
        (tmp_path / "2.0").mkdir()
        moved = program.rename(tmp_path / "2.0/server")
        assert not replaced_programs.programs([process.pid], ["/bin/true"])
        assert replaced_programs.programs([process.pid], [str(moved)]) == [str(program)]


def test_a_port_counts_on_a_spare_if_it_is_closed_twice_and_open_at_home():
    firewalls, home, spare = Firewalls(), Door("n1", "192.0.2.1", 80), Door("n2", "192.0.2.2", 80)
    assert firewalls.due([home, spare], "n1", 1000, 0) == [home, spare]
    firewalls.on_answer(home, Answer.LISTENS, 0)
    firewalls.on_answer(spare, Answer.SILENT, 0)
    assert firewalls.result("n1", {80}).open_on == {"n1": [80]} and not firewalls.result("n1", {80}).obstacles
    assert firewalls.due([home, spare], "n1", 1000, 1) == [spare]
    firewalls.on_answer(spare, Answer.REJECTED, 1)
    assert [(each.about, each.item) for each in firewalls.result("n1", {80}).obstacles] == [("n2", "80")]
    assert not firewalls.result("n1", set()).obstacles
    firewalls.on_answer(spare, Answer.FREE, 2)
    assert not firewalls.result("n1", {80}).obstacles and not firewalls.due([home, spare], "n1", 1000, 999)


def test_a_container_may_be_paused_only_for_a_while():
    watch, frozen = containers.Watch(0), [Container("podman", "1", "worker", running=True, paused=True)]
    assert not watch.judge(frozen, (), 5).fault
    assert "paused" in watch.judge(frozen, (), 5 + containers.PAUSED_S).fault


@pytest.mark.parametrize(
    ("table", "jump"),
    [
        ("*nat\n%s\n-A DOCKER -j DNAT --to-destination 10.88.0.2:80", "-A PREROUTING -m addrtype -j DOCKER"),
        ("table inet netavark {\nchain PREROUTING {\n%s\n}\ndnat to 10.88.0.2", "jump NETAVARK-HOSTPORT-DNAT"),
        (
            "table ip docker-bridges {\nchain nat-OUTPUT {\njump nat-prerouting-and-output\n}\n"
            "chain nat-PREROUTING {\n%s\n}\nchain nat-prerouting-and-output {\ndnat to 10.88.0.2:80\n}",
            "fib daddr type local counter jump nat-prerouting-and-output",
        ),
    ],
)
def test_rules_that_no_packet_reaches_are_lost(table, jump):
    assert firewall_rules.marks_of(table % "", ["10.88.0.2/16"]) < firewall_rules.marks_of(
        table % jump, ["10.88.0.2/16"]
    )
