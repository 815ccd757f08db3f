"""Prepares a resource's operation before its agent runs.

It replaces `lrm://` by secret values, adds what the container of a bundle needs, and applies the `pcmk_monitor_*`
parameters of fence devices.

The `monitor` of a fence agent starts and watches the device. The administrator may have set another action for it,
another timeout, and a number of attempts within that timeout: devices that allow a single session fail now and then
because of another session.
"""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path
from typing import Final

from agents.runner.core import Runner
from agents.types import ExecStatus, OcfCode, Operation, OperationResult, Standard
from crm.daemon.executor import containers
from crm.daemon.executor.secret_parameters import SecretError, revealed
from fencing.core import ENVIRONMENT, HOPELESS
from fencing.devices import read

_WATCHING: Final = frozenset(("start", "monitor"))


Certify = Callable[[str], Awaitable[Path]]
"""Function that returns the file with the certificate for a bundle's container. It raises OSError if it cannot."""


async def run(
    runner: Runner, operation: Operation, certify: Certify | None = None, secrets: Path | None = None
) -> OperationResult:
    """Prepare an operation, and run its agent.

    The preparation inserts secret parameters, adds a certificate for a container, and applies the settings of a fence
    device to its monitor. `secrets`: the folder with the values that a remote node has received.
    """
    try:
        operation = revealed(operation, received=secrets)
        if certify is not None and containers.has_node(operation):
            operation = containers.furnished(operation, await certify(operation.resource))
    except SecretError as error:
        return OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.NO_SECRETS, str(error))
    except OSError as error:
        return OperationResult(OcfCode.UNKNOWN_ERROR, ExecStatus.ERROR, str(error))
    if operation.agent.standard != Standard.STONITH or operation.action not in _WATCHING:
        result = await runner.run(operation)
        again = containers.second_stop(operation, result)
        return result if again is None else await runner.run(again)
    device, _ = read(operation.resource, operation.agent, operation.parameters)
    rule = device.rule("monitor")
    timeout_ms = rule.timeout_ms or operation.timeout_ms
    if rule.name != "monitor":
        operation = replace(operation, action=rule.name)
    loop = asyncio.get_running_loop()
    end = loop.time() + timeout_ms / 1000
    for tries in range(1, rule.retries + 1):
        left_ms = max(1, round((end - loop.time()) * 1000)) if timeout_ms else 0
        result = await runner.run(
            replace(operation, timeout_ms=left_ms, environment={**ENVIRONMENT, **operation.environment})
        )
        if result.ok or tries == rule.retries or result.status in HOPELESS or (timeout_ms and loop.time() >= end):
            break
    return result
