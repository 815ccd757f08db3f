"""The output of agents is made readable. The samples are real lines of real agents."""

import asyncio
import random
from pathlib import Path

import pytest

from agents.runner.command import REASON_LIMIT
from agents.runner.core import Runner
from agents.runner.diagnosis import agent_output
from agents.runner.diagnosis.agent_output import ERROR, INFO, PLAIN, WARNING, Line, last_words, lines
from agents.runner.paths import AgentPaths
from agents.types import AgentId, ExecStatus, Operation, OperationResult


@pytest.mark.parametrize(
    ("raw", "line"),
    [
        ("Dec 18 04:00:21 ERROR: cannot bind to port 4711", Line(ERROR, "cannot bind to port 4711")),
        ("nginx(web)[123]:\tDec 18 04:00:21 WARNING: slow", Line(WARNING, "slow")),
        ("2026-12-18 04:00:21,512 ERROR: Connection timed out", Line(ERROR, "Connection timed out")),
        ("INFO:root:ready", Line(INFO, "ready")),
        ("ERROR: ERROR: twice", Line(ERROR, "ERROR: twice")),
        ("bind(): Address already in use", Line(PLAIN, "bind(): Address already in use")),
        ("\x1b[31mred\x1b[0m\tand\x07 more", Line(PLAIN, "red   and\\x07 more")),
        ("Information: this is a sentence", Line(PLAIN, "Information: this is a sentence")),
    ],
)
def test_a_line_keeps_its_text_and_severity(raw: str, line: Line) -> None:
    found = agent_output.lines(raw)
    assert [(each.level, " ".join(each.text.split())) for each in found] == [(line.level, " ".join(line.text.split()))]


def test_exit_reasons_traces_and_empty_lines_are_dropped() -> None:
    assert agent_output.lines("ocf-exit-reason:because\n\n+ ls\n++ date\n \n") == ()


def test_a_flood_of_output_is_cut_to_its_last_lines() -> None:
    found = agent_output.lines("\n".join(f"line {number}" for number in range(5000)) + "\n" + "x" * 5000)
    assert len(found) == agent_output.MAX_LINES
    assert found[0].text == f"line {5000 - agent_output.MAX_LINES + 1}"
    assert len(found[-1].text) == agent_output.MAX_LINE


def test_passwords_are_masked() -> None:
    parameters = {"replication_password": "s3cret-word", "ip": "login", "passwd": "abc"}
    assert agent_output.covered("login with s3cret-word failed, abc", parameters) == "login with *** failed, abc"


def test_any_text_can_be_read() -> None:
    seed = 20261218
    chance = random.Random(seed)
    pieces = ["ERROR", ":", " ", "[1]", "web(", ")", "\n", "\x1b[", "m", "Dec 18 04:00:21", "ä", "\x00", "+ ", "\r"]
    for _ in range(3000):
        text = "".join(chance.choices(pieces, k=chance.randrange(20)))
        for line in agent_output.lines(text):
            assert line.text.strip() == line.text and "\n" not in line.text, f"seed {seed}: {text!r}"


# --- the last output stands in for an exit reason -------------------------------------------------------------------


def result_of(
    folder: Path, body: str, action: str = "start", interval_ms: int = 0, **parameters: str
) -> OperationResult:
    path = folder / "ocf" / "test" / "it"
    path.parent.mkdir(parents=True)
    path.write_text(f"#!/bin/sh\n{body}\n")
    path.chmod(0o755)
    paths = AgentPaths(ocf_search=(folder / "ocf",), rsctmp=folder / "rsctmp")
    operation = Operation(
        AgentId.parse("ocf:test:it"), action, "r", parameters, timeout_ms=2_000, interval_ms=interval_ms
    )

    async def scene() -> OperationResult:
        return await Runner(paths).run(operation)

    return asyncio.run(scene())


def test_a_failure_without_a_reason_gets_the_last_output(tmp_path: Path) -> None:
    body = "echo 'Dec 18 04:00:21 ERROR: cannot bind' >&2; echo 'INFO: giving up' >&2; exit 1"
    assert result_of(tmp_path, body).exit_reason == "cannot bind"


def test_the_agents_own_reason_comes_first(tmp_path: Path) -> None:
    assert result_of(tmp_path, "echo ocf-exit-reason:mine >&2; echo other >&2; exit 1").exit_reason == "mine"


def test_a_password_given_to_an_agent_is_masked(tmp_path: Path) -> None:
    result = result_of(tmp_path, 'echo "as root:$OCF_RESKEY_password" | tee /dev/stderr; exit 1', password="hunter22")
    assert (result.exit_reason, result.stdout, result.stderr) == ("as root:***", "as root:***\n", "as root:***\n")


def test_a_probe_that_finds_nothing_has_no_exit_reason(tmp_path: Path) -> None:
    assert result_of(tmp_path, "echo 'no pid file' >&2; exit 7", "monitor").exit_reason == ""


def test_a_failed_recurring_monitor_has_an_exit_reason(tmp_path: Path) -> None:
    assert result_of(tmp_path, "echo 'no pid file' >&2; exit 7", "monitor", 10_000).exit_reason == "no pid file"


def test_a_timeout_reports_the_last_output(tmp_path: Path) -> None:
    result = result_of(tmp_path, "echo 'waiting for the database' >&2; sleep 60")
    assert result.status is ExecStatus.TIMEOUT
    assert result.exit_reason == "start did not end within 2 s; it said: waiting for the database"


def test_an_error_comes_before_the_time_limit(tmp_path: Path) -> None:
    """More time would not help, and a long error must not hide the limit."""
    error = f"AH00526: Syntax error on line 11 of /etc/apache2/shop.conf: Invalid command {'x' * 250}"
    reason = result_of(tmp_path, f"echo '{error}' >&2; sleep 60").exit_reason
    assert reason.startswith("AH00526: Syntax error on line 11 of /etc/apache2/shop.conf")
    assert reason.endswith("… (start did not end within 2 s)")
    assert len(reason) == REASON_LIMIT


def test_a_timeout_names_the_command_that_the_agent_waited_for(tmp_path: Path) -> None:
    """A `sleep` between two attempts does not count as such a command."""
    result = result_of(tmp_path, "sleep 61 & tail -f /dev/null")
    assert result.exit_reason == "start did not end within 2 s; it was waiting for: tail -f /dev/null"


def test_a_timeout_in_a_pipeline_names_its_first_command(tmp_path: Path) -> None:
    """An INFO line of the agent is not the reason."""
    result = result_of(tmp_path, "echo 'INFO: using tail' >&2; ask() { tail -f /dev/null; }; ask | grep -i hello")
    assert result.exit_reason == "start did not end within 2 s; it was waiting for: tail -f /dev/null"


CURL = """\
curl: (60) SSL certificate problem: certificate has expired
More details here: https://curl.se/docs/sslcerts.html

curl failed to verify the legitimacy of the server and therefore could not
establish a secure connection to it. To learn more about this situation and
how to fix it, please visit the web page mentioned above.
"""


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        (CURL, "curl: (60) SSL certificate problem: certificate has expired"),
        (CURL + "Dec 18 04:00:21 INFO: nginx stopped", "curl: (60) SSL certificate problem: certificate has expired"),
        (
            "mount: /srv: special device /dev/x does not exist.\nmount: invalid\n       dmesg(1) may have more information",
            "mount: invalid",
        ),
        ("ERROR: first\nERROR: second\nbye", "second"),
        ("cannot log in\nplease ask your administrator", "cannot log in"),
    ],
)
def test_a_line_that_names_a_failure_is_preferred_to_later_advice(text: str, reason: str) -> None:
    assert last_words(lines(text)) == reason


@pytest.mark.parametrize(
    "noise",
    [
        "/usr/sbin/fence_ipmilan:5: DeprecationWarning: 'pipes' is deprecated and slated for removal\n  from pipes import quote\n",
        "/usr/lib/agent.py:17: SyntaxWarning: invalid escape sequence '\\d'\n  re.compile('\\d')\n",
        "<frozen importlib._bootstrap>:283: RuntimeWarning: changed size\n",
        "bash: warning: setlocale: LC_ALL: cannot change locale (de_DE.UTF-8)\n",
        "/usr/lib/ocf/agent: line 12: warning: command substitution: ignored null byte in input\n",
        "Warning: Permanently added '10.0.0.1' (ED25519) to the list of known hosts.\n",
        "Warning: The unit file, source configuration file or drop-ins of web.service changed on disk.\n",
        "(virsh:77): GLib-WARNING **: 12:00:00.123: getpwuid_r(): failed due to unknown user id (0)\n",
        "Exception ignored in: <_io.TextIOWrapper name='<stdout>'>\nBrokenPipeError: [Errno 32] Broken pipe\n",
        "<pexpect.pty_spawn.spawn object at 0x7f>\nbuffer (last 100 chars): b''\nsearcher: searcher_re:\n    0: re.compile('User')\n",
    ],
)
def test_warnings_of_an_interpreter_are_no_reason(noise: str) -> None:
    assert last_words(lines(noise)) == ""
    assert last_words(lines(f"cannot log in\n{noise}")) == "cannot log in"
    assert last_words(lines(f"{noise}cannot log in\n")) == "cannot log in"


def test_repeated_waiting_messages_do_not_hide_an_error() -> None:
    waiting = "".join(f"INFO: try {number}\nINFO: waiting\n" for number in range(200))
    found = agent_output.lines(f"INFO: begin\nERROR: (28)No space left on device\n{waiting}")
    assert len(found) == agent_output.MAX_LINES
    assert agent_output.last_words(found) == "(28)No space left on device"
    assert [line.text for line in found].count("waiting") == 1


def test_the_agents_cause_comes_before_what_its_shell_library_says(tmp_path: Path) -> None:
    """The samples come from Debian's apache, and from IPaddr2 with an address outside all networks."""
    apache = "echo 'ocf-exit-reason:Configuration file /etc/x.conf not found!' >&2; "
    apache += "echo 'ocf-exit-reason:environment is invalid, resource considered stopped' >&2; exit 5"
    assert result_of(tmp_path / "1", apache).exit_reason == "Configuration file /etc/x.conf not found!"
    address = "echo 'ERROR: Unable to find nic or netmask.' >&2; echo 'ocf-exit-reason:[findif] failed' >&2; exit 1"
    assert result_of(tmp_path / "2", address).exit_reason == "[findif] failed: Unable to find nic or netmask."
    alone = "echo 'ocf-exit-reason:[findif] failed' >&2; exit 1"
    assert result_of(tmp_path / "3", alone).exit_reason == "[findif] failed"


def test_a_remark_of_apache_does_not_hide_its_error() -> None:
    text = "ERROR: AH00558: apache2: Could not determine the name. Set it to suppress this message (28)No space left on device"
    assert agent_output.lines(text)[0].text == "(28)No space left on device"


@pytest.mark.parametrize(
    ("output", "reason", "added"),
    [
        (
            "error: Unsafe migration: no shared storage",
            "vm: live migration to n2 failed: 1",
            "Unsafe migration: no shared storage",
        ),
        ("crun: file vigil-remote not found", "container exited after start", "crun: file vigil-remote not found"),
        ("ERROR: an earlier attempt", "mount failed: no such device", ""),
        ("ERROR: failed to pull image web", "failed to pull image web", ""),
        ("INFO: the first attempt failed", "could not start", ""),
    ],
)
def test_a_reason_without_a_cause_gets_the_error_of_the_program(
    tmp_path: Path, output: str, reason: str, added: str
) -> None:
    script = f"echo '{output}' >&2; echo 'ocf-exit-reason:{reason}' >&2; exit 1"
    assert result_of(tmp_path, script).exit_reason == ": ".join(filter(None, (reason, added)))
