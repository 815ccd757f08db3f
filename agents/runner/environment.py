"""Builds the environment of an agent.

Theory of operation. Administrators set variables on purpose, such as proxies and credentials of cloud agents. So an
agent inherits the daemon's environment, as with Pacemaker. Some variables are removed. They would change other Python
programs (PYTHON*), or let the agent speak to systemd in the daemon's name. Then the cluster's folders, the OCF
variables and the parameters are added, in this order.

Parameters become `OCF_RESKEY_NAME`. Meta-attributes keep their `CRM_meta_` and become `OCF_RESKEY_CRM_meta_NAME`. Only
`OCF_CHECK_LEVEL` is passed without the prefix, as the OCF standard requires.

LSB scripts and systemd units get no parameters, because they have none.
"""

import os
import sys
from collections.abc import Mapping
from typing import Final

from agents.runner.paths import AGENTS_DIR, SYSTEM_PATH, AgentPaths
from agents.types import Operation

EXIT_REASON_PREFIX: Final = "ocf-exit-reason:"
RA_VERSION: Final = (1, 1)
MAX_VALUE: Final = 100_000
"""Maximum number of bytes of one environment entry. The kernel refuses a program with an entry longer than 128 KiB."""
_META: Final = "CRM_meta_"
_USE_SYSTEM_SBIN: Final = frozenset(("nfsnotify", "clvm"))
"""Agents that look in HA_SBIN_DIR for programs of the system, such as sm-notify (resource-agents 4.12)."""
_NOT_OURS_TO_PASS: Final = frozenset(
    (
        *("NOTIFY_SOCKET", "LISTEN_FDS", "LISTEN_PID", "LISTEN_FDNAMES", "WATCHDOG_USEC", "WATCHDOG_PID"),
        *("PYTHONSTARTUP", "CIB_user"),
    )
)


class BadParameter(ValueError):
    """Raised for a parameter that cannot be put into an environment. The message names it."""


def base_environment(paths: AgentPaths, inherited: Mapping[str, str] | None = None) -> dict[str, str]:
    """Return the environment that all agents of this node share."""
    source = os.environ if inherited is None else inherited
    environment = {
        name: value
        for name, value in source.items()
        if name not in _NOT_OURS_TO_PASS and not name.startswith(("PYTHON", "OCF_", "VIRTUAL_ENV"))
    }
    search = [part for part in environment.get("PATH", "").split(":") if part]
    search += [part for part in SYSTEM_PATH.split(":") if part not in search]
    if paths.tools is not None:
        search.insert(0, str(paths.tools))
        environment["HA_SBIN_DIR"] = str(paths.tools)
    environment.update(
        PATH=":".join(dict.fromkeys(search)),
        PWD="/",
        HA_RSCTMP=str(paths.rsctmp),
        HA_debug="0",
        HA_logfacility="none",
        PCMK_logfacility="none",
        PCMK_service="vigil",
        # Our own agents need the interpreter and the folder of their helpers.
        VIGIL_PYTHON=sys.executable or "/usr/bin/python3",
        VIGIL_AGENTS_DIR=str(AGENTS_DIR),
    )
    if paths.run_dir is not None:
        environment["VIGIL_RUN_DIR"] = str(paths.run_dir)
        environment.pop("VIGIL_HOST", None)
    return environment


def ocf_environment(operation: Operation, paths: AgentPaths, base: Mapping[str, str]) -> dict[str, str]:
    """Return the environment of an OCF agent. Raise BadParameter if a name or value cannot be passed on.

    For a stop, such a parameter is left out instead. A stop must always be tried, because a failed stop gets the node
    fenced.
    """
    own = {
        "OCF_ROOT": str(paths.ocf_root),
        "OCF_RA_VERSION_MAJOR": str(RA_VERSION[0]),
        "OCF_RA_VERSION_MINOR": str(RA_VERSION[1]),
        "OCF_EXIT_REASON_PREFIX": EXIT_REASON_PREFIX,
        "OCF_OUTPUT_FORMAT": "text",
        "OCF_RESOURCE_INSTANCE": operation.resource,
        "OCF_RESOURCE_TYPE": operation.agent.type,
        "OCF_RESOURCE_PROVIDER": operation.agent.provider,
        "OCF_RESKEY_CRM_meta_timeout": str(operation.timeout_ms),
        "OCF_RESKEY_CRM_meta_name": operation.action,
    }
    if operation.agent.type in _USE_SYSTEM_SBIN:
        own["HA_SBIN_DIR"] = "/usr/sbin"
    if operation.interval_ms:
        own["OCF_RESKEY_CRM_meta_interval"] = str(operation.interval_ms)
    if operation.node:
        own["OCF_RESKEY_CRM_meta_on_node"] = operation.node
    for name, value in operation.meta.items():
        own["OCF_RESKEY_" + (name if name.startswith(_META) else _META + name)] = value
    for name, value in operation.parameters.items():
        own[name if name == "OCF_CHECK_LEVEL" else "OCF_RESKEY_" + name] = value
    own.update(operation.environment)
    problems = {name: problem for name, value in own.items() if (problem := _problem(name, value))}
    if problems and operation.action != "stop":
        raise BadParameter(next(iter(problems.values())))
    for name in problems:
        del own[name]
    return {**base, **own}


def plain_environment(operation: Operation, base: Mapping[str, str]) -> dict[str, str]:
    """Return the environment of an init script, systemctl or a fence agent."""
    return {**base, **operation.environment}


def _problem(name: str, value: str) -> str:
    """Return why an environment cannot hold this parameter, or "" if it can."""
    if "=" in name or "\0" in name or "\0" in value:
        return f"parameter {name!r} has a character that no environment can hold"
    if len(name) + len(value) > MAX_VALUE:
        return f"parameter {name!r} is {len(value)} characters long, at most {MAX_VALUE} can be passed"
    return ""
