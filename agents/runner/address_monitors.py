"""Repeats the answer of an address's agent inside the daemon, as long as the kernel shows the same.

Theory of operation. The monitors of ocf:vigil:IPaddr and ocf:vigil:Addresses only ask `ip` where their addresses are.
Those programs cost many times as much as the same question to the kernel. So each monitor asks the kernel, and the
agent runs only if that answer differs from the one at its last run. The agent alone judges parameters and interfaces.

Only expected answers are repeated: that the addresses are there for a recurring monitor, and that they are absent for
the check of a spare. Probes always run the agent, because a start relies on them. So does an agent that is traced, that
a file of the same name replaces, or whose monitor has more to do, such as routes and announcements.
"""

import asyncio
import shutil
import time
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from ipaddress import ip_address
from typing import Final, NamedTuple

from agents.common import known_agents
from agents.common.formats import address_list
from agents.common.net.local_addresses import Place, find_places
from agents.common.process import cpu_weight
from agents.common.process.daemon_thread import in_loose_thread
from agents.runner.command import Command, too_slow
from agents.runner.paths import SHIPPED_OCF
from agents.types import SPARE_CHECK, ExecStatus, OcfCode, Operation, OperationResult

REPEAT_S: Final = 3600
"""After this time the agent runs again, for whatever the kernel does not show."""
_AGENTS: Final = frozenset(str(SHIPPED_OCF / each.type) for each in (known_agents.IPADDR, known_agents.ADDRESSES))
_PLAIN: Final = frozenset(
    (
        *("ip", "addresses", "nic", "cidr_netmask", "iflabel", "broadcast", "preferred_lft", "check_conflict"),
        *("announce_count", "announce_interval_ms", "refresh_count"),
        "crm_feature_set",  # The cluster gives it to each operation.
    )
)
"""The parameters with which a monitor only looks at addresses."""


class _Seen(NamedTuple):
    """All that an answer depends on."""

    code: OcfCode
    parameters: Mapping[str, str]
    places: frozenset[Place]


class AddressMonitors:
    """The last expected answers of one node's agents for addresses."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._known: dict[str, tuple[_Seen, float]] = {}

    async def answer(
        self, operation: Operation, prepared: Command, run: Callable[[], Awaitable[OperationResult]]
    ) -> OperationResult:
        """Return the result of any operation. `run` runs its agent."""
        before, until_s = self._known.pop(operation.resource, (None, 0.0))
        if (code := _expected(operation, prepared)) is None:
            return await run()
        try:
            seen = await _look(operation, prepared, code)
        except TimeoutError:
            return OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.TIMEOUT, too_slow(operation))
        if seen is not None and seen == before and self._clock() < until_s:
            self._known[operation.resource] = seen, until_s
            return OperationResult(code)
        result = await run()
        if seen is not None and (result.rc, result.status) == (code, ExecStatus.DONE):
            now_s = self._clock()
            self._known = {name: each for name, each in self._known.items() if now_s < each[1]}
            self._known[operation.resource] = seen, now_s + REPEAT_S
        return result


def _expected(operation: Operation, prepared: Command) -> OcfCode | None:
    """Return the answer that may be repeated. None: the agent has to run."""
    if prepared.argv[0] not in _AGENTS or prepared.argv[1:] != ("monitor",):
        return None
    if any(value and name not in _PLAIN for name, value in operation.parameters.items()):
        return None
    if operation.interval_ms:
        return OcfCode.OK
    return OcfCode.NOT_RUNNING if SPARE_CHECK in operation.meta.items() else None


async def _look(operation: Operation, prepared: Command, code: OcfCode) -> _Seen | None:
    """Ask the kernel in a thread, because a driver that hangs can block the question. Raise TimeoutError then."""
    try:
        async with asyncio.timeout(operation.timeout_ms / 1000 or None):
            return await in_loose_thread(partial(_see, operation.parameters, prepared.environment, code))
    except RuntimeError:  # No thread can start now. The runner has patience with a machine in that state.
        return None


def _see(parameters: Mapping[str, str], environment: Mapping[str, str], code: OcfCode) -> _Seen | None:
    """Return what the kernel shows, if that fits the expected answer."""
    cpu_weight.pass_on()
    try:
        wanted = {ip_address(each.ip) for each in address_list.read(parameters)}
        places = find_places(wanted)
    except OSError, ValueError:  # The agent says what is wrong.
        return None
    usable = {each.packed for each in places if each.is_usable}
    fits = usable == {each.packed for each in wanted} if code is OcfCode.OK else not places
    # Without `ip`, this node could neither add the address nor remove it.
    return _Seen(code, parameters, places) if fits and shutil.which("ip", path=environment.get("PATH")) else None
