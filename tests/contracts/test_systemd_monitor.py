"""The monitor follows the unit's type, under a real systemd. Sources: systemd.unit(5), systemd.service(5)."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from systemd_machine import SystemdMachine

from agents.runner.systemd.watch import MAX_RESTARTS

pytestmark = [pytest.mark.integration, pytest.mark.needs("systemd", "/sys/fs/cgroup/systemd")]

GOOD = (0, "")
DAEMON = "[Service]\nExecStart=/bin/sleep 1000\n"
WRAPPER = "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n"
ALWAYS = "[Service]\nRestart=always\n"
OF_0_3 = (
    "[Unit]\nBefore=vigild.service\nStartLimitIntervalSec=0\nFailureAction=none\nSuccessAction=none\n"
    "\n[Service]\nRestart=no\n"
)


class Node:
    def __init__(self, machine, runner):
        self.machine, self.runner, self.output = machine, runner, ""

    def install(self, files):
        for name, text in files.items():
            self.machine.write(f"/run/systemd/system/{name}", f"[Unit]\n{text}")
        self.sh("systemctl daemon-reload")

    def sh(self, line):
        return self.machine.run("sh", "-ec", line).stdout.strip()

    def show(self, unit, name):
        return self.sh(f"systemctl show --value -p {name} '{unit}'")

    def until(self, unit, name, value):
        self.machine.wait(lambda: self.show(unit, name) == value, f"{name} of {unit} is not {value}")

    def crash(self, unit):
        self.sh(f"systemctl kill -s KILL '{unit}'")
        self.until(unit, "ActiveState", "failed")

    def do(self, action, unit):
        print(action, unit, file=self.runner.stdin, flush=True)
        code, reason, self.output = json.loads(self.runner.stdout.readline())
        return code, reason

    def failure(self, unit, words=""):
        self.machine.wait(lambda: (found := self.do("monitor", unit))[0] and words in found[1], f"no failure {words}")
        return self.do("monitor", unit)[1]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with SystemdMachine(tmp_path_factory.mktemp("monitor")) as machine:
        command = machine.command(sys.executable, str(Path(__file__).with_name("operate_units.py")))
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd="/") as runner:
            yield Node(machine, runner)


def test_systemctl_edit_does_not_bring_back_systemds_restarts(node):
    node.install({"edited.service": DAEMON, "edited.service.d/override.conf": ALWAYS + "RestartForceExitStatus=KILL\n"})
    assert node.do("start", "edited") == GOOD
    node.crash("edited")
    assert node.do("monitor", "edited") == (7, "the unit failed: signal")


def test_a_unit_of_the_last_release_runs_on_and_its_drop_in_comes_into_force(node):
    node.install({"old.service": DAEMON, "old.service.d/override.conf": ALWAYS, "old.service.d/50-vigil.conf": OF_0_3})
    node.sh("systemctl start old; systemctl kill old")
    node.until("old", "NRestarts", "1")
    node.until("old", "ActiveState", "active")
    process = node.show("old", "MainPID")
    assert node.do("monitor", "old") == GOOD
    node.until("old", "Restart", "no")
    assert (node.do("monitor", "old"), node.show("old", "MainPID")) == (GOOD, process)
    assert node.do("stop", "old") == GOOD
    assert node.sh("ls /run/systemd/system/old.service.d") == "override.conf"


def test_a_restart_by_systemd_is_a_failure_but_one_by_a_person_is_not(node):
    node.install({"last.service": DAEMON, "last.service.d/zzzz.conf": ALWAYS})
    assert node.do("start", "last") == GOOD
    node.sh("systemctl restart last")
    assert node.do("monitor", "last") == GOOD
    node.sh("systemctl kill -s KILL last")
    node.until("last", "NRestarts", "1")
    assert node.do("monitor", "last") == (1, "the unit has ended, and systemd restarts it (Restart=always)")
    assert [node.do(each, "last") for each in ("stop", "start", "monitor")] == [GOOD] * 3


WORKER = "[Service]\nExecStart=/bin/sh -c 'until [ -s /run/{0} ]; do sleep 0.05; done; read code < /run/{0}; rm /run/{0}; exit $code'\n"


@pytest.mark.parametrize("restart", ["always", "on-success"])
def test_a_worker_that_ends_by_design_has_not_failed_unless_it_ends_badly(node, restart):
    name = f"batch-{restart}"
    node.install({f"{name}.service": WORKER.format(name) + f"Restart={restart}\n"})
    assert node.do("start", name) == GOOD
    node.sh(f"echo 0 > /run/{name}")
    node.until(name, "NRestarts", "1")
    node.until(name, "ActiveState", "active")
    assert node.do("monitor", name) == GOOD
    node.sh(f"echo 3 > /run/{name}")
    node.until(name, "ActiveState", "failed")
    assert node.do("monitor", name) == (7, "the unit failed: exit-code")


def test_a_worker_counts_as_running_in_a_long_pause_and_its_stop_ends_the_pause(node):
    node.install({"slow.service": WORKER.format("slow"), "slow.service.d/again.conf": ALWAYS + "RestartSec=1h\n"})
    assert node.do("start", "slow") == GOOD
    node.sh("echo 0 > /run/slow")
    node.until("slow", "SubState", "auto-restart")
    assert [node.do(each, "slow") for each in ("monitor", "stop")] == [GOOD] * 2
    assert node.show("slow", "ActiveState") == "inactive"


def test_a_worker_that_systemd_ends_after_its_time_has_not_failed(node):
    limited = ALWAYS + "RuntimeMaxSec=3\nRestartSec=1h\n"
    node.install({"timed.service": WORKER.format("timed"), "timed.service.d/again.conf": limited})
    assert node.do("start", "timed") == GOOD
    node.until("timed", "SubState", "auto-restart")
    assert node.show("timed", "Result") == "timeout"
    assert [node.do(each, "timed") for each in ("monitor", "stop")] == [GOOD] * 2


@pytest.mark.parametrize(("restart", "end"), [("on-failure", "echo 0 > /run/{}"), ("always", "systemctl kill {}")])
def test_an_end_that_the_unit_does_not_plan_is_a_failure(node, restart, end):
    name = f"once-{restart}"
    node.install({f"{name}.service": WORKER.format(name) + f"Restart={restart}\n"})
    assert node.do("start", name) == GOOD
    node.sh(end.format(name))
    node.until(name, "ActiveState", "inactive")
    assert node.do("monitor", name)[0] == 7


def test_a_program_that_ends_with_success_at_once_is_a_loop_and_no_worker(node):
    node.install({"empty.service": "[Service]\nExecStart=/bin/true\nRestartSec=10ms\n" + ALWAYS})
    node.do("start", "empty")
    assert "was restarted" in node.failure("empty")
    assert node.do("stop", "empty") == GOOD


def test_a_pause_between_such_runs_does_not_hide_the_loop(node):
    node.install({"paused.service": "[Service]\nExecStart=/bin/true\nRestartSec=1100ms\n" + ALWAYS})
    node.do("start", "paused")
    assert "ends at once" in node.failure("paused", "at once")
    assert node.do("stop", "paused") == GOOD


def test_a_loop_of_restarts_by_a_script_is_a_failure(node):
    node.install({"looped.service": DAEMON})
    assert node.do("start", "looped") == GOOD
    codes = []
    for _ in range(MAX_RESTARTS):
        node.sh("systemctl restart looped")
        codes.append(node.do("monitor", "looped")[0])
    assert codes == [0] * (MAX_RESTARTS - 1) + [1]


@pytest.mark.parametrize("end", ["kill -s KILL", "stop"])
def test_a_check_does_not_start_if_its_unit_has_ended_without_an_answer(node, end):
    node.install({"brief.service": DAEMON})
    assert node.do("start", "brief") == GOOD
    node.sh(f"rm -f /run/answers; systemctl {end} brief")
    code, reason = node.do("check-start", "brief")
    assert code == 1 and "brief has ended before its first answer" in reason


def test_restarts_excuse_a_failing_check_only_twice(node):
    node.install({"asked.service": DAEMON})
    node.sh("touch /run/answers")
    assert [node.do(each, "asked") for each in ("start", "check-start")] == [GOOD] * 2
    codes = []
    for _ in range(3):
        node.sh("rm -f /run/answers; systemctl restart asked")
        codes.append(node.do("check-monitor", "asked"))
    assert [code for code, _ in codes] == [0, 0, 1]
    assert codes[-1][1].startswith("test -e /run/answers: ")


@pytest.mark.parametrize(
    ("unit", "part", "files"),
    [
        (
            "mail.service",
            r"mail@a\x2db.service",
            {
                "mail.service": f"Wants=mail@a\\x2db.service\n{WRAPPER}",
                "mail@.service": f"PartOf=mail.service\n{DAEMON}",
            },
        ),
        ("app.target", "web.service", {"app.target": "Wants=web.service\n", "web.service": DAEMON}),
        (
            "outer.target",
            "deep.service",
            {
                "outer.target": "Wants=inner.service\n",
                "inner.service": f"Wants=deep.service\n{WRAPPER}",
                "deep.service": f"PartOf=inner.service\n{DAEMON}",
            },
        ),
    ],
)
def test_a_wrapper_is_watched_through_its_parts(node, unit, part, files):
    node.install(files)
    assert node.do("start", unit) == GOOD
    node.sh(f"systemctl restart {unit}; systemctl restart '{part}'")
    assert node.do("monitor", unit) == GOOD
    node.crash(part)
    assert node.do("monitor", unit) == (1, f"its part {part} failed: signal")
    assert [node.do(each, unit) for each in ("stop", "start", "monitor")] == [GOOD] * 3
    node.until(part, "ActiveState", "active")
    assert (node.do("stop", unit), node.show(part, "ActiveState")) == (GOOD, "inactive")


def test_jobs_shared_units_and_parts_that_never_ran_do_not_fail_a_target(node):
    files = {
        "main.service": DAEMON,
        "common.service": DAEMON,
        "never.service": "[Service]\nType=exec\nExecStart=/nowhere\n",
        "skipped.service": f"ConditionPathExists=/nowhere\n{DAEMON}",
        "job.service": "[Service]\nExecStart=/bin/sh -c 'until [ -e /run/done ]; do sleep 0.1; done'\n",
    }
    node.install({**files, "mixed.target": f"Wants={' '.join(files)}\n", "other.target": "Wants=common.service\n"})
    node.sh("systemctl start other.target")
    assert node.do("start", "mixed.target") == GOOD
    node.sh("touch /run/done")
    node.until("job", "ActiveState", "inactive")
    node.crash("common")
    assert node.do("monitor", "mixed.target") == GOOD
    node.sh("systemctl stop main")
    assert node.do("monitor", "mixed.target")[0] == 1


def test_a_wrapper_does_not_start_without_any_part(node):
    node.install(
        {"hollow.target": "Wants=gone.service\n", "gone.service": "[Service]\nType=exec\nExecStart=/nowhere\n"}
    )
    code, reason = node.do("start", "hollow.target")
    assert code == 1 and reason.startswith("its part gone.service failed: exit-code")


def test_a_part_that_systemd_restarts_for_ever_is_a_failure(node):
    program = "ExecStart=/bin/sh -c '[ ! -e /run/sick ] && exec sleep 1000'\n"
    node.install({"farm.target": "Wants=hen.service\n", "hen.service": f"StartLimitIntervalSec=0\n{ALWAYS}{program}"})
    assert node.do("start", "farm.target") == GOOD
    node.sh("touch /run/sick; systemctl kill hen")
    assert "times in 5 minutes" in node.failure("farm.target")
    assert node.do("stop", "farm.target") == GOOD


def test_the_stop_of_a_wrapper_waits_for_its_parts(node):
    """`systemctl stop` does not. Debian's postgresql@.service has this order."""
    part = f"PartOf=db.service\nBefore=db.service\n{DAEMON}ExecStop=/bin/sleep 1\n"
    node.install({"db.service": f"Wants=db@main.service\n{WRAPPER}", "db@.service": part})
    assert [node.do(each, "db") for each in ("start", "stop")] == [GOOD] * 2
    assert node.show("db@main", "ActiveState") == "inactive"


def test_a_sockets_service_may_end_when_it_is_idle(node):
    service = "[Service]\nExecStart=/bin/sh -c 'until rm /run/bored 2>/dev/null; do sleep 0.1; done'\n"
    node.install({"lazy.service": service, "lazy.socket": "[Socket]\nListenStream=/run/lazy\n"})
    assert [node.do("start", each) for each in ("lazy.socket", "lazy")] == [GOOD] * 2
    node.sh("touch /run/bored")
    node.until("lazy", "ActiveState", "inactive")
    node.sh("systemctl daemon-reload")
    assert [node.do(each, "lazy")[0] for each in ("monitor", "probe", "stop", "probe", "start")] == [0, 0, 0, 7, 0]
    node.crash("lazy")
    assert node.do("monitor", "lazy")[0] == 7
    node.sh("touch /run/bored")
    assert [node.do(each, "lazy") for each in ("stop", "start")] == [GOOD] * 2
    node.until("lazy", "ActiveState", "inactive")
    node.sh("systemctl stop lazy.socket")
    assert node.do("monitor", "lazy")[0] == 7


def test_a_failure_has_the_last_lines_of_the_journal_without_secrets(node):
    words = "echo password=hunter22; echo cannot open shop.db; echo bye; journalctl --sync; exit 1"
    node.install({"loud.service": f"[Service]\nType=forking\nExecStart=/bin/sh -c '{words}'\n"})
    code, reason = node.do("start", "loud")
    assert code == 1 and reason.endswith("; it logged: cannot open shop.db")
    assert node.output.endswith("password=***\ncannot open shop.db\nbye\n")


def test_a_survivor_in_a_delegated_group_fails_the_stop(node):
    group = "/sys/fs/cgroup/systemd/system.slice/nested.service/below"
    program = "ExecStart=/usr/bin/env --ignore-signal=TERM sleep 1000\n"
    node.install({"nested.service": f"[Service]\nDelegate=yes\nSendSIGKILL=no\nTimeoutStopSec=0.2\n{program}"})
    assert node.do("start", "nested") == GOOD
    process = node.show("nested", "MainPID")
    node.sh(f"mkdir {group}; echo {process} > {group}/cgroup.procs")
    assert node.do("stop", "nested") == (1, f"process {process} of the unit still runs: systemd gave up stopping it")
