"""Runs fence agents: short-lived programs that control a device and read their options from standard input.

Theory of operation. The FenceAgentAPI requires one `key=value` a line, including the action. The exit code is 0 for
success, 1 for failure, and for `status` 2 for "off". The exit codes of `status` and `monitor` are kept, because the
fencer reads them. A resource's `start` is a `monitor` of its device, and its `stop` needs no program. The API's word
for `meta-data` is `metadata`.

The fencer handles agents with other action names, and the translation of host lists. `parameters` is passed on
unchanged, except `pcmk_*` and `CRM_meta_*`, which belong to the cluster.

If no fence agent has the name, it may be that of a Linux-HA plugin (`external/ipmi`, `apcmaster`).
`agents.runner.standards.linux_ha` runs these.
"""

import asyncio
import contextlib
import re
from collections.abc import AsyncIterator, Mapping
from dataclasses import replace
from typing import Final

from agents.runner.command import Command, clean_reason, finished, not_found
from agents.runner.diagnosis.agent_output import last_words, lines, without_warnings
from agents.runner.environment import plain_environment
from agents.runner.paths import SHIPPED_FENCE, AgentPaths, first_existing
from agents.runner.process import Ended
from agents.runner.standards import linux_ha
from agents.types import SELF_FENCING, ExecStatus, OcfCode, Operation, OperationResult

RENAMED: Final[Mapping[str, str]] = {"start": "monitor", "meta-data": "metadata"}
TIMEOUT: Final = "CRM_meta_timeout"
"""Environment variable with the milliseconds after which the agent is killed.

An agent that needs more time can report it.
"""
_PLUGIN_PREFIX: Final = re.compile(linux_ha.LOG_PREFIX)
CMAPCTL: Final = SHIPPED_FENCE.parent / "helpers" / "corosync-cmapctl"
ASKS_COROSYNC: Final[Mapping[str, str]] = {"fence_scsi": "corosync_cmap_path"}
"""Fence agents that ask corosync for the nodes, with the parameter that names the program for this.

We set our own program.
"""
ROUTINE: Final = "VIGIL_ROUTINE_QUESTION"
"""Environment variable that marks a question to a device which no fencing waits for."""
_PRINTS: Final = frozenset(("list", "metadata", "meta-data"))
"""Actions whose output is read."""
_OURS: Final = ("pcmk_", "CRM_meta_", "crm_feature_set", "stonith-timeout", "provides")


def options_text(action: str, parameters: Mapping[str, str]) -> bytes:
    """Return the standard input of the agent. Line breaks in values become blanks, because each line is an option."""
    lines = [f"action={action}"]
    lines += [f"{name}={' '.join(value.splitlines())}" for name, value in _for_agent(parameters).items()]
    return ("\n".join(lines) + "\n").encode()


def _for_agent(parameters: Mapping[str, str]) -> dict[str, str]:
    """Return the parameters without those that are meant for the cluster, such as `pcmk_*`."""
    return {name: value for name, value in parameters.items() if name != "action" and not name.startswith(_OURS)}


class Sessions:
    """Lets the monitors of a device and routine questions to it take turns on this node.

    Many devices permit only one session, and a question must not make a monitor fail. A fencing waits for neither.
    """

    def __init__(self) -> None:
        self._open: dict[asyncio.Event, tuple[str, bool]] = {}

    @contextlib.asynccontextmanager
    async def turn(self, operation: Operation) -> AsyncIterator[None]:
        is_question = ROUTINE in operation.environment
        if not is_question and operation.action not in ("start", "monitor"):
            yield
            return
        earlier = [ended for ended, kind in self._open.items() if kind == (operation.resource, not is_question)]
        own = asyncio.Event()
        self._open[own] = operation.resource, is_question
        try:
            for ended in earlier:
                await ended.wait()
            yield
        finally:
            del self._open[own]
            own.set()


class StonithConvention:
    def __init__(self, paths: AgentPaths, base: Mapping[str, str]) -> None:
        self._paths = paths
        self._base = base

    def prepare(self, operation: Operation) -> Command | OperationResult:
        if operation.action == "stop":
            return OperationResult(OcfCode.OK)  # A stop needs no program, so a missing one does not matter.
        if operation.agent.type == SELF_FENCING and operation.action in ("start", "monitor"):
            return OperationResult(OcfCode.OK)  # The nodes' own watchdogs act for this device.
        path = first_existing(self._paths.fence_candidates(operation.agent.type))
        plugin = linux_ha.find(operation.agent.type) if path is None else None
        if path is None and plugin is None:
            return not_found(f"fence agent {operation.agent.type}")
        action = RENAMED.get(operation.action, operation.action)
        if path is None:
            assert plugin is not None
            return self._prepare_plugin(plugin, action, operation)
        parameters = {} if action == "metadata" else dict(operation.parameters)
        if operation.agent.type in ASKS_COROSYNC:
            parameters.setdefault(ASKS_COROSYNC[operation.agent.type], str(CMAPCTL))
        stdin = options_text(action, parameters)
        program: tuple[str, ...] = (str(path),)
        if path.parent == SHIPPED_FENCE and path.stat().st_size:  # Python would run an empty file, and succeed.
            # Our own fence agents need no other packages. They start fastest with our own interpreter and without site
            # packages.
            program = (self._base["VIGIL_PYTHON"], "-I", "-S", str(path))
        # Some agents read only the command line for this.
        argv = (*program, "-o", "metadata") if action == "metadata" else program
        return Command(argv, {**plain_environment(operation, self._base), TIMEOUT: str(operation.timeout_ms)}, stdin)

    def _prepare_plugin(self, plugin: linux_ha.Plugin, action: str, operation: Operation) -> Command | OperationResult:
        asked = replace(operation, parameters=_for_agent(operation.parameters))
        try:
            return linux_ha.command(plugin, action, asked, plain_environment(operation, self._base))
        except linux_ha.UnusablePluginError as error:
            return OperationResult(OcfCode.UNIMPLEMENT_FEATURE, ExecStatus.NOT_SUPPORTED, str(error))

    def interpret(self, operation: Operation, ended: Ended) -> OperationResult | None:
        assert ended.code is not None
        if ended.code == 0 and operation.action in _PRINTS and not self._is_agent(operation):
            return _plugin_printed(operation, ended)
        if ended.code == 0 or operation.action == "status":
            return finished(ended, ended.code)
        return finished(ended, OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, _reason(ended))

    def _is_agent(self, operation: Operation) -> bool:
        return first_existing(self._paths.fence_candidates(operation.agent.type)) is not None


def _plugin_printed(operation: Operation, ended: Ended) -> OperationResult:
    """Convert the output of a Linux-HA plugin to the format of fence agents.

    It is a list of hosts, or a description.
    """
    result = finished(ended, OcfCode.OK)
    if operation.action == "list":
        return replace(result, stdout=linux_ha.hosts(result.stdout))
    plugin = linux_ha.find(operation.agent.type)
    if plugin is None:
        return not_found(f"fence agent {operation.agent.type}")
    try:
        return replace(result, stdout=linux_ha.describe(plugin, result.stdout))
    except linux_ha.UnusablePluginError as error:
        return finished(ended, OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, str(error))


def _reason(ended: Ended) -> str:
    """Return the reason of a failure: the line that explains it best. Fence agents have no standard form for it."""
    text = without_warnings(ended.stderr.decode("utf-8", "replace"))
    spoken = (_PLUGIN_PREFIX.sub("", line) for line in text.splitlines() if "Please use '-h'" not in line)
    return clean_reason(last_words(lines("\n".join(spoken)))) or f"the fence agent ended with {ended.code}"
