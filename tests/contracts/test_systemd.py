"""Vigil's assumptions about systemd, checked against a real systemd that is process 1 of a separate machine.

Sources: systemd.unit(5), systemd.service(5), systemd.resource-control(5), systemd.special(7).
"""

import json
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from systemd_machine import SystemdMachine

pytestmark = [pytest.mark.integration, pytest.mark.needs("systemd", "/sys/fs/cgroup/systemd")]

ROOT = Path(__file__).resolve().parents[2]
OURS = (
    "crm/daemon/vigild.service",
    "crm/daemon/remote/vigil-remote.service",
    "crm/daemon/gateway/vigil-gateway.service",
    "messaging/arbiter/vigil-arbiter.service",
)
RUN_RESOURCES = ("vigild", "vigil-remote")
UNITS = Path("/run/systemd/system")
PLAIN = "[Unit]\nDefaultDependencies=no\n"
UNTIL_PUSHED = (
    "until [ -e /run/pushed ]; do systemctl list-jobs pushed.service | grep -qw start && touch /run/pushed; done"
)
"""A stop that lasts until a start job has cancelled its job. Later stops end at once."""
GATE = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'until [ -e /run/%N ]; do sleep 0.1; done'\n"
"""A unit whose start lasts until a file with its name exists in /run."""


class Machine(SystemdMachine):
    def unit(self, name: str, text: str) -> None:
        self.write(str(UNITS / name), PLAIN + text)
        self.run("systemctl", "daemon-reload")

    def show(self, unit: str, *names: str) -> dict[str, str]:
        shown = self.run("systemctl", "show", f"--property={','.join(names)}", unit).stdout
        return dict(line.split("=", 1) for line in shown.splitlines())

    def operate(self, *wanted: tuple[str, str], timeout_ms: int = 20_000) -> list[tuple[int, str]]:
        """Run our operations on the machine. Return the exit code and the reason of each."""
        text = json.dumps([(agent, action, {}) for agent, action in wanted])
        words = (sys.executable, str(ROOT / "tests/contracts/operate.py"), "/run/agents", str(timeout_ms))
        lines = self.run(*words, input=text).stdout.splitlines()
        return [(found["rc"], found["reason"]) for found in map(json.loads, lines)]


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    with Machine(tmp_path_factory.mktemp("contract")) as made:
        for path in OURS:
            made.write(str(UNITS / Path(path).name), (ROOT / path).read_text())
        made.run("systemctl", "daemon-reload")
        yield made


def test_an_oom_kill_does_not_stop_the_whole_unit(machine: Machine) -> None:
    """`OOMPolicy=` is `stop` by default (systemd.service(5)); resources run in the control group of these units."""
    machine.unit("plain.service", "[Service]\nExecStart=/bin/sleep 1000\n")
    assert machine.show("plain", "OOMPolicy") == {"OOMPolicy": "stop"}
    for unit in RUN_RESOURCES:
        shown = machine.show(unit, "OOMPolicy", "ManagedOOMPreference", "KillMode")
        assert shown == {"OOMPolicy": "continue", "ManagedOOMPreference": "omit", "KillMode": "process"}


def test_a_unit_is_restarted_however_often_it_dies(machine: Machine) -> None:
    """Five starts in ten seconds are the default limit (systemd.unit(5), StartLimitIntervalSec=)."""
    dying = "[Service]\nRestart=always\nRestartSec=1ms\nExecStart=/bin/false\n"
    machine.unit("limited.service", dying)
    machine.unit("unlimited.service", "StartLimitIntervalSec=0\n" + dying)
    for unit in ("limited", "unlimited"):
        machine.run("systemctl", "start", "--no-block", unit)
    machine.wait(lambda: machine.show("limited", "ActiveState")["ActiveState"] == "failed", "there is no limit")
    machine.wait(lambda: int(machine.show("unlimited", "NRestarts")["NRestarts"]) > 10, "it is not restarted")
    machine.run("systemctl", "stop", "unlimited")
    for path in OURS:
        assert machine.show(Path(path).name, "StartLimitIntervalUSec") == {"StartLimitIntervalUSec": "0"}, path


def test_the_start_does_not_wait_for_a_time_server(machine: Machine) -> None:
    """`time-sync.target` is reached only when the clock is right, if systemd-time-wait-sync is enabled
    (systemd.special(7)).
    """
    for path in OURS:
        shown = machine.show(Path(path).name, "After", "Wants", "Requires")
        assert not [name for name, units in shown.items() if "time-sync.target" in units.split()], path


@pytest.mark.parametrize(
    ("text", "code", "reason"),
    [
        ("ConditionPathExists=/nowhere\n[Service]\nExecStart=/bin/sleep 1000\n", 1, "Condition...= of it is not met"),
        ("[Service]\nExecStart=/bin/sh -c 'exit 1'\n", 1, "the unit failed: exit-code"),
        ("[Service]\nType=exec\nExecStart=/bin/sh -c 'sleep 0.1; exit 3'\n", 1, "the unit failed: exit-code"),
        ("[Service]\nExecStart=/bin/true\n", 1, "ended at once"),
        ("[Service]\nType=oneshot\nExecStart=/bin/true\n", 0, ""),
        ("[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n", 0, ""),
        (
            "ConditionPathExists=/nowhere\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n",
            1,
            "is not met",
        ),
        ("[Service]\nExecStart=/bin/sleep 1000\n", 0, ""),
        ("[Service]\nType=exec\nExecStart=/bin/sleep 1000\n", 0, ""),
    ],
)
def test_a_start_that_succeeds_leaves_a_unit_that_runs(machine: Machine, text: str, code: int, reason: str) -> None:
    """The exit code of `systemctl start` tells how the job ended, not whether the unit runs."""
    machine.unit("judged.service", text)
    machine.run("systemctl", "start", "judged")
    machine.run("systemctl", "stop", "judged")
    ((found, why), (stopped, _)) = machine.operate(("systemd:judged", "start"), ("systemd:judged", "stop"))
    assert (found, stopped) == (code, 0), why
    assert reason in why


def test_systemds_limit_of_starts_does_not_hold_for_the_cluster(machine: Machine) -> None:
    """systemd refuses the sixth start in ten seconds (systemd.unit(5), StartLimitBurst=)."""
    machine.unit("hasty.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n")
    results = machine.operate(*[("systemd:hasty", "start"), ("systemd:hasty", "stop")] * 7)
    assert set(results) == {(0, "")}


def test_the_failure_of_a_unit_reboots_no_machine_with_other_resources(machine: Machine) -> None:
    """`FailureAction=` of a unit applies to the whole machine (systemd.unit(5))."""
    machine.unit("grave.service", "FailureAction=reboot-force\n[Service]\nExecStart=/bin/sleep 1000\n")
    assert machine.operate(("systemd:grave", "start")) == [(0, "")]
    assert machine.show("grave", "FailureAction") == {"FailureAction": "none"}
    machine.run("systemctl", "kill", "--signal=KILL", "grave")
    machine.wait(lambda: machine.show("grave", "ActiveState") == {"ActiveState": "failed"}, "it does not fail")
    assert machine.operate(("systemd:grave", "stop")) == [(0, "")]


def test_a_stop_that_succeeds_leaves_no_process(machine: Machine) -> None:
    """systemd gives up processes that it cannot kill; `SendSIGKILL=no` stands for a process that waits for a
    dead disk.
    """
    immortal = "SendSIGKILL=no\nTimeoutStopSec=1\nExecStart=/bin/sh -c 'trap \"\" TERM; while :; do sleep 1; done'\n"
    machine.unit("immortal.service", "[Service]\n" + immortal)
    ((started, why), (stopped, reason)) = machine.operate(("systemd:immortal", "start"), ("systemd:immortal", "stop"))
    assert started == 0, why
    assert stopped == 1 and "still runs" in reason, reason
    machine.run("systemctl", "kill", "--signal=KILL", "immortal")
    assert machine.operate(("systemd:immortal", "stop")) == [(0, "")]


@pytest.mark.parametrize(
    ("name", "other", "text"),
    [
        ("watched", "watched.path", "[Path]\nPathExists=/etc\n"),
        ("upheld", "holder.service", "Upholds=upheld.service\n[Service]\nExecStart=/bin/sleep 1000\n"),
    ],
)
def test_a_stopped_unit_stays_off_whatever_else_starts_it(machine: Machine, name: str, other: str, text: str) -> None:
    """A stop job succeeds although another unit starts this one again at once (systemd.path(5), systemd.unit(5))."""
    machine.unit(f"{name}.service", "[Service]\nExecStart=/bin/sleep 1000\n")
    machine.unit(other, text)
    machine.run("systemctl", "start", other)
    machine.run("systemctl", "stop", name)
    machine.wait(lambda: machine.show(name, "ActiveState") == {"ActiveState": "active"}, "nothing starts it again")
    steps = ("stop", "monitor", "start", "monitor", "stop", "monitor")
    results = machine.operate(*[(f"systemd:{name}", step) for step in steps])
    assert [code for code, _ in results] == [0, 7, 0, 0, 0, 7], results
    machine.run("systemctl", "--job-mode=replace-irreversibly", "stop", other)  # It may still start itself.


@pytest.mark.parametrize(
    ("trigger", "text", "pull"),
    [
        (
            "called.socket",
            "[Socket]\nListenStream=/run/called\n",
            "socket.socket(socket.AF_UNIX).connect('/run/called')",
        ),
        ("called.path", "[Path]\nPathExists=/run/wanted\n", "open('/run/wanted', 'w')"),
        ("called.timer", "[Timer]\nOnActiveSec=1h\n", ""),
    ],
)
def test_the_triggers_of_a_unit_are_active_only_where_the_cluster_runs_it(
    machine: Machine, trigger: str, text: str, pull: str
) -> None:
    """`systemctl stop` leaves them active, so that they start the unit again some time later."""
    service = "[Service]\nExecStart=/bin/sleep 1000\n"
    machine.unit("called.service", f"Requires={trigger}\n{service}" if trigger.endswith("socket") else service)
    machine.unit(trigger, text)
    machine.run("systemctl", "start", trigger, "called")
    warning = machine.run("systemctl", "stop", "called").stderr
    assert "can still be activated by" in warning and trigger in warning

    def states() -> list[str]:
        return [machine.show(unit, "ActiveState")["ActiveState"] for unit in ("called", trigger)]

    assert states() == ["inactive", "active"]
    stop, start = ("systemd:called", "stop"), ("systemd:called", "start")
    assert machine.operate(stop) == [(0, "")]
    machine.run(sys.executable, "-c", f"import socket; {pull}", check=False)
    assert states() == ["inactive", "inactive"]
    assert machine.operate(stop, start) == [(0, "")] * 2
    assert states() == ["active", "active"], "the triggers start with the unit"
    assert machine.operate(stop) == [(0, "")]
    machine.run("systemctl", "start", "called")
    assert states() == ["active", "active"], "the triggers also start if the unit is started by hand"
    assert machine.operate(stop, start) == [(0, "")] * 2
    machine.run("systemctl", "stop", trigger)
    assert machine.operate(stop, start) == [(0, "")] * 2
    assert states()[1] == ("active" if trigger.endswith("socket") else "inactive"), "an inactive trigger stays inactive"
    assert machine.operate(stop) == [(0, "")]
    machine.run("rm", "-f", "/run/wanted", str(UNITS / trigger))


def test_units_that_start_without_the_cluster_are_found(machine: Machine) -> None:
    """`systemctl show` separates units by an empty line, and an alias is a name of its unit."""
    machine.write(
        "/etc/systemd/system/booted.service", "[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=basic.target\n"
    )
    machine.write("/etc/systemd/system/booted.timer", "[Timer]\nOnActiveSec=1h\n[Install]\nWantedBy=timers.target\n")
    machine.write("/etc/systemd/system/manual.service", "[Service]\nExecStart=/bin/true\n")
    code = (
        f"import sys; sys.path.insert(0, {str(ROOT)!r}); from agents.runner import paths; from agents.runner.systemd import triggers\n"
        "print(triggers.self_starting(paths.AgentPaths(), ('booted.service', 'manual.service', 'unknown.service')))"
    )
    machine.run("systemctl", "enable", "booted.timer")
    assert machine.run(sys.executable, "-c", code).stdout == "{'booted.service': ['booted.timer']}\n"
    machine.run("systemctl", "enable", "booted.service")
    expected = "{'booted.service': ['booted.service', 'booted.timer']}\n"
    assert machine.run(sys.executable, "-c", code).stdout == expected


def test_the_stop_of_a_trigger_ends_what_it_has_started(machine: Machine) -> None:
    """systemd leaves the triggered unit running, and the trigger on the next node would start it a second time."""
    machine.unit("nightly.service", "[Service]\nExecStart=/bin/sleep 1000\n")
    machine.unit("nightly.timer", "[Timer]\nOnActiveSec=0\n")
    assert machine.operate(("systemd:nightly.timer", "start")) == [(0, "")]
    machine.wait(
        lambda: machine.show("nightly", "ActiveState") == {"ActiveState": "active"}, "the timer starts nothing"
    )
    machine.run("systemctl", "stop", "nightly.timer")
    assert machine.show("nightly", "ActiveState") == {"ActiveState": "active"}
    assert machine.operate(("systemd:nightly.timer", "stop")) == [(0, "")]
    assert machine.show("nightly", "ActiveState") == {"ActiveState": "inactive"}


def test_the_stop_of_a_target_ends_what_only_the_target_has_started(machine: Machine) -> None:
    """Without `PartOf=`, systemd leaves these units running, and the next node would start them a second time."""
    service = "[Service]\nExecStart=/bin/sleep 1000\n"
    for name in ("worker", "shared", "user"):
        machine.unit(f"{name}.service", f"{'Wants=shared.service' if name == 'user' else ''}\n{service}")
    machine.unit("app.target", "Wants=worker.service\nRequires=shared.service\n")
    machine.run("systemctl", "start", "user", "app.target")
    machine.run("systemctl", "stop", "app.target")
    assert machine.show("worker", "ActiveState") == {"ActiveState": "active"}
    results = machine.operate(("systemd:app.target", "start"), ("systemd:app.target", "stop"))
    assert results == [(0, "")] * 2
    assert machine.show("worker", "ActiveState") == {"ActiveState": "inactive"}
    assert machine.show("shared", "ActiveState") == {"ActiveState": "active"}, "another unit needs it, too"


def test_a_trigger_that_is_a_resource_is_left_to_the_cluster(machine: Machine) -> None:
    machine.unit("paired.service", "[Service]\nExecStart=/bin/sleep 1000\n")
    machine.unit("paired.socket", "[Socket]\nListenStream=/run/paired\n")
    socket, service = "systemd:paired.socket", "systemd:paired"
    steps = ((socket, "start"), (service, "start"), (service, "stop"), (socket, "monitor"), (socket, "stop"))
    assert machine.operate(*steps) == [(0, "")] * 5


@pytest.mark.parametrize(
    ("name", "service", "state", "other", "text"),
    [
        (
            *("eager", "Type=notify\nTimeoutStartSec=infinity\nExecStart=/bin/sleep 1000\n", "activating"),
            *("eager.path", "[Path]\nPathExists=/etc\n"),
        ),
        (
            *("pushed", f"ExecStart=/bin/sleep 1000\nExecStop=/bin/sh -c '{UNTIL_PUSHED}'\n", "active"),
            "pusher.service",
            "[Service]\nExecStart=/bin/sh -c 'while systemctl start --no-block pushed; do sleep 1; done'\n",
        ),
        (
            # The stop job has to wait for another unit, so the next start job would cancel it before it has begun.
            *("queued", "ExecStart=/bin/sleep 1000\n", "active"),
            "queuer.service",
            "[Unit]\nAfter=queued.service\nPartOf=queued.service\n[Service]\nKillMode=none\nExecStop=/bin/sleep 3\n"
            "ExecStart=/bin/sh -c 'while systemctl start --no-block queued queuer; do sleep 0.5; done'\n",
        ),
    ],
)
def test_a_stop_succeeds_although_the_unit_is_started_meanwhile(
    machine: Machine, name: str, service: str, state: str, other: str, text: str
) -> None:
    """A start job cancels an ordinary stop job, and a failed stop would have the node fenced."""
    machine.unit(f"{name}.service", f"[Service]\n{service}")
    machine.unit(other, text)
    machine.run("systemctl", "start", other)
    machine.wait(lambda: machine.show(name, "ActiveState") == {"ActiveState": state}, "nothing starts it")
    results = machine.operate((f"systemd:{name}", "stop"), (f"systemd:{name}", "monitor"))
    assert [code for code, _ in results] == [0, 7], results
    # The loop of starts may still run, and would cancel an ordinary stop.
    machine.run("systemctl", "stop", "--job-mode=replace-irreversibly", other)


@pytest.mark.parametrize(("name", "program"), [("waiting", "/bin/sleep 1000"), ("failed", "/bin/false")])
def test_a_unit_whose_start_waits_for_another_unit_does_not_count_as_stopped(
    machine: Machine, name: str, program: str
) -> None:
    """Such a unit is `inactive` or `failed`, and only `Job` tells that it will run. Units wait like this at a boot."""
    gate = f"before-{name}"
    machine.unit(f"{gate}.service", GATE)
    machine.unit(f"{name}.service", f"After={gate}.service\n[Service]\nType=exec\nExecStart={program}\n")
    if name == "failed":
        machine.run("systemctl", "start", name, check=False)
        machine.wait(lambda: machine.show(name, "ActiveState") == {"ActiveState": "failed"}, "it does not fail")
    machine.run("systemctl", "start", "--no-block", gate, name)
    shown = machine.show(name, "ActiveState", "Job")
    assert shown["ActiveState"] in ("inactive", "failed") and shown["Job"]
    ((probed, _),) = machine.operate((f"systemd:{name}", "monitor"), timeout_ms=1_000)
    assert probed != 7
    assert [code for code, _ in machine.operate((f"systemd:{name}", "stop"), (f"systemd:{name}", "monitor"))] == [0, 7]
    assert machine.show(name, "Job") == {"Job": ""}
    machine.write(f"/run/{gate}", "")


def test_a_stop_includes_a_trigger_whose_start_still_waits(machine: Machine) -> None:
    """`systemctl is-active` says no for such a trigger. It would start the unit later."""
    machine.unit("before-late.service", GATE)
    machine.unit("late.service", "[Service]\nExecStart=/bin/sleep 1000\n")
    machine.unit("late.timer", "After=before-late.service\n[Timer]\nOnActiveSec=0\n")
    machine.run("systemctl", "start", "--no-block", "before-late", "late.timer")
    assert machine.show("late.timer", "Job") != {"Job": ""}
    assert machine.operate(("systemd:late", "stop")) == [(0, "")]
    assert machine.show("late.timer", "ActiveState", "Job") == {"ActiveState": "inactive", "Job": ""}
    machine.write("/run/before-late", "")


def test_a_takeover_notices_a_unit_that_starts_or_waits_for_its_start(machine: Machine) -> None:
    """The exit code of `systemctl is-active` is the same for such a unit and for a stopped one."""
    machine.unit("starting.service", GATE)
    machine.unit("behind.service", "After=starting.service\n[Service]\nExecStart=/bin/sleep 1000\n")
    question = "print(may_run('starting'), may_run('behind'), may_run('unknown'))"
    ask = (sys.executable, "-c", f"from crm.shell.cluster.service import may_run; {question}")
    assert machine.run(*ask).stdout == "False False False\n"
    machine.run("systemctl", "start", "--no-block", "starting", "behind")
    machine.wait(lambda: machine.show("starting", "ActiveState") == {"ActiveState": "activating"}, "it does not start")
    assert machine.run("systemctl", "is-active", "starting", check=False).returncode != 0
    assert machine.run(*ask).stdout == "True True False\n"
    machine.run("systemctl", "stop", "behind", "starting")


def test_a_unit_that_refuses_manual_stops_can_be_stopped(machine: Machine) -> None:
    """Debian's auditd is such a unit. A failed stop would have its node fenced."""
    machine.unit("stubborn.service", "RefuseManualStop=yes\n[Service]\nExecStart=/bin/sleep 1000\n")
    machine.run("systemctl", "start", "stubborn")
    assert machine.run("systemctl", "stop", "stubborn", check=False).returncode != 0
    assert machine.operate(("systemd:stubborn", "stop"), ("systemd:stubborn", "monitor")) == [(0, ""), (7, "")]


def test_a_template_is_started_with_an_instance(machine: Machine) -> None:
    """systemd cannot start `foo@.service` itself (systemd.unit(5)). Pacemaker names the instance after itself."""
    machine.unit("worker@.service", "[Service]\nExecStart=/bin/sleep 1000\n")
    assert machine.run("systemctl", "start", "worker@.service", check=False).returncode != 0
    for name in ("worker@", "worker@.service"):
        assert machine.operate((f"systemd:{name}", "start"), (f"systemd:{name}", "monitor")) == [(0, ""), (0, "")]
        assert machine.show("worker@pacemaker", "ActiveState") == {"ActiveState": "active"}
        machine.operate((f"systemd:{name}", "stop"))


def test_a_stop_of_an_unknown_unit_has_an_exit_code_of_its_own(machine: Machine) -> None:
    """systemctl uses the numbers of LSB: 5 is "not installed"."""
    assert machine.run("systemctl", "stop", "nobody", check=False).returncode == 5
    ((started, _), (stopped, _)) = machine.operate(("systemd:nobody", "start"), ("systemd:nobody", "stop"))
    assert (started, stopped) == (5, 0)


def test_a_unit_that_runs_is_found_running_while_systemd_is_replaced(machine: Machine) -> None:
    """An upgrade of systemd re-executes process 1 (systemctl(1), daemon-reexec).

    That cuts every connection of systemctl.
    """
    machine.unit("steady.service", "[Service]\nExecStart=/bin/sleep 1000\n")
    machine.run("systemctl", "start", "steady")
    machine.run("sh", "-c", "for i in 1 2 3 4 5 6 7 8; do systemctl daemon-reexec; done >/dev/null 2>&1 &")
    results = machine.operate(*[("systemd:steady", "monitor")] * 60)
    assert set(results) == {(0, "")}
    machine.run("sh", "-c", "for i in 1 2 3 4; do systemctl daemon-reexec; done >/dev/null 2>&1 &")
    again = machine.operate(*[("systemd:steady", "stop"), ("systemd:steady", "start")] * 3, ("systemd:steady", "stop"))
    assert set(again) == {(0, "")}


def test_a_unit_whose_name_sounds_like_a_lost_connection_fails_at_once(machine: Machine) -> None:
    machine.unit("kafka-connect.service", "[Service]\nType=oneshot\nExecStart=/bin/false\n")
    ((code, reason),) = machine.operate(("systemd:kafka-connect", "start"))
    assert code == 1
    assert reason.startswith("Job for kafka-connect.service failed")
