"""Tests an agent with parameters that are missing or wrong, or that name a file which the node lacks.

The user has not chosen these values. With them, an agent may fall back to another instance, or run `rm -r $EMPTY/*`.
So a probe comes first, and the files of the machine are read-only. Without that protection, no parameter is left out.
"""

import errno
import os
from collections.abc import AsyncIterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.runner.metadata import AgentMetadata
from agents.types import OcfCode, OperationResult
from crm.shell.agent_tester.consequences import FENCED
from crm.shell.agent_tester.report import Finding, Verdict
from crm.shell.agent_tester.sandbox import ACTIVE, Sandbox
from crm.shell.agent_tester.wording import answer_of, not_tried, one_of, skipped

REFUSED: Final = (int(OcfCode.INVALID_PARAM), int(OcfCode.NOT_CONFIGURED))
MISSING: Final = (int(OcfCode.NOT_INSTALLED), *REFUSED)
NO_PROGRAM: Final = "/nonexistent/program"
NO_FILE: Final = "/nonexistent/file"
_MEND_STOP: Final = "let stop answer 0 when nothing runs, whatever the parameters: a stop follows each failed start"
_OTHER_INSTANCE: Final = "with these parameters, monitor finds a service that the test has not started"
_WRITES: Final = "the agent writes outside HA_RSCTMP, which the test forbids with parameters of its own"


async def refusals(bench: Sandbox, metadata: AgentMetadata, values: Mapping[str, str]) -> AsyncIterator[Finding]:
    """Spoil each parameter in turn. `values`: the parameters with their defaults."""
    given = bench.parameters
    for name, each in metadata.parameters.items():
        if each.required and name in given:
            rest = {other: value for other, value in given.items() if other != name}
            yield await _refused(bench, f"without-{name}", f"without {name} it does not start", rest, REFUSED)
        elif each.type in ("integer", "boolean") and name in given:
            wrong = {**given, name: "nonsense"}
            yield await _refused(bench, f"wrong-{name}", f"{name}=nonsense is refused", wrong, REFUSED)
    programs = [name for name, value in values.items() if _exists(value) and not _is_data(value)]
    for name in programs:
        title = f"without its program ({name}) it says so"
        yield await _refused(bench, f"missing-{name}", title, {**given, name: NO_PROGRAM}, MISSING)
    if not programs:
        yield skipped("missing-program", "without its program it says so", "no parameter has the path of a program")


async def _refused(usual: Sandbox, rule: str, title: str, wrong: Mapping[str, str], codes: tuple[int, ...]) -> Finding:
    """Check that the agent refuses to start, gives a reason, and still stops."""
    bench, left_out = usual.with_parameters(wrong), usual.parameters.keys() - wrong.keys()
    with bench.read_only() as protected:
        if left_out and not protected:
            return not_tried(rule, title, "the files of this machine cannot be protected from an empty parameter")
        if (await bench.run("monitor")).rc in ACTIVE:
            return not_tried(rule, title, _OTHER_INSTANCE)
        start = await bench.run("start")
        hung = bench.hung
        stop = await bench.run("stop")
        bench.end_all()
    found = Finding(
        *(rule, title, Verdict.WARNING, "start", f"{one_of(codes)}, with a reason", answer_of(start)),
        "check the parameters before you begin: exit 6 for a wrong one, 5 for a missing program",
    )
    if not stop.ok and not _was_hindered(stop):
        seen = f"stop: {answer_of(stop)}"
        return replace(found, did="start, stop", expected="stop answers 0", seen=seen, mend=_MEND_STOP, effect=FENCED)
    if start.rc in codes and stop.ok:
        return replace(found, verdict=Verdict.HOLDS)
    if _was_hindered(start) or _was_hindered(stop):
        return not_tried(rule, title, _WRITES)
    if start.ok:  # The agent can do more than it promises, which does no harm.
        return replace(found, mend="describe the parameter as optional, or refuse to start without it")
    return replace(found, verdict=Verdict.BROKEN) if hung and left_out else found


async def missing_files(usual: Sandbox, values: Mapping[str, str]) -> AsyncIterator[Finding]:
    """Probe and stop as on a spare node, where a file on shared storage is not there."""
    for name in (name for name, value in values.items() if _is_data(value)):
        bench = usual.with_parameters({**usual.parameters, name: NO_FILE})
        with bench.read_only():
            probe = await bench.run("monitor")
            stop = None if probe.rc in ACTIVE else await bench.run("stop")
        mend = "check the file only in start and validate-all, and answer 7 here"
        for kind, result, code, outcome, advice in (
            ("probe", probe, OcfCode.NOT_RUNNING, "finds it stopped", mend),
            ("stop", stop, OcfCode.OK, "answers 0", _MEND_STOP),
        ):
            rule, title = f"{kind}-without-{name}", f"a {kind} without its file ({name}) {outcome}"
            if result is None or (result.rc != code and _was_hindered(result)):
                yield not_tried(rule, title, _WRITES if result else _OTHER_INSTANCE)
                continue
            verdict = Verdict.HOLDS if result.rc == code else Verdict.WARNING
            did = f"a {kind} with {name}={NO_FILE}, while it is stopped"
            yield Finding(rule, title, verdict, did, one_of((code,)), answer_of(result), advice)


def _was_hindered(result: OperationResult) -> bool:
    """Return whether an action has met the read-only files. Only its output can tell that."""
    return os.strerror(errno.EROFS) in result.stderr


def _exists(value: str) -> bool:
    return value.startswith("/") and os.path.exists(value)  # noqa: PTH110 - it raises no error for any text


def _is_data(value: str) -> bool:
    """Return whether a parameter names a file or folder that exists, and no program."""
    return _exists(value) and (Path(value).is_dir() or not os.access(value, os.X_OK))
