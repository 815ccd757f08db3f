"""Warns about problems of a resource before it fails for the first time. The functions are pure.

`default_times` is for operations without a timeout of their own. They get the cluster's default, which is often shorter
than their agent advises.

`missing` is for agents without a description: init scripts, systemd units, Heartbeat scripts. The caller says which
ones are installed.
"""

import difflib
from collections.abc import Callable, Collection, Mapping
from typing import Final

from agents.runner.metadata import AgentMetadata, ParameterProblem, advised_ms
from agents.types import AgentId, Standard

ALWAYS: Final = ("start", "stop")
"""Operations that every resource has, even if they are not configured."""
PROMOTABLE: Final = ("promote", "demote")
MIGRATING: Final = ("migrate_to", "migrate_from")
_WHERE: Final = {
    Standard.LSB: "there is no init script /etc/init.d/{}",
    Standard.HEARTBEAT: "there is no script /etc/ha.d/resource.d/{}",
    Standard.SYSTEMD: "there is no unit {}",
    Standard.SERVICE: "there is neither an init script nor a unit {}",
}


def default_times(
    metadata: AgentMetadata,
    timeouts_ms: Mapping[str, int | None],
    default_ms: int,
    *,
    promotable: bool = False,
    migrates: bool = False,
) -> ParameterProblem | None:
    """Return a warning if operations would get a shorter timeout than the agent advises, else None.

    The message contains the options that fix it, such as `op start timeout=60s`. `timeouts_ms`: the configured
    operations, with None for those that have no timeout.
    """
    if metadata.agent.standard == Standard.STONITH:
        return None  # No agent runs for the stop of a fence device.
    words = []
    for action in (*ALWAYS, *(PROMOTABLE if promotable else ()), *(MIGRATING if migrates else ())):
        advised = advised_ms(metadata, action)
        if timeouts_ms.get(action) is None and advised is not None and advised > default_ms:
            words.append(f"op {action} timeout={advised / 1000:g}s")
    if not words:
        return None
    text = f"the default timeout of {default_ms / 1000:g} s is shorter than {metadata.agent} advises: {' '.join(words)}"
    return ParameterProblem("warning", "default-timeout", "timeout", text)


def missing(agent: AgentId, installed: Callable[[str], Collection[str]]) -> ParameterProblem | None:
    """Return a warning if this node does not have the agent's script or unit, else None. Another node may have it.

    `installed`: function that returns the installed names of an agent class. Units have no `.service` in their names.
    """
    if agent.standard not in _WHERE:
        return None
    standard = Standard(agent.standard)
    classes = (Standard.LSB, Standard.SYSTEMD) if standard is Standard.SERVICE else (standard,)
    known = {name for each in classes for name in installed(each)}
    name = agent.type.removesuffix(".service")
    if standard in (Standard.SYSTEMD, Standard.SERVICE):
        if "." in name and name not in known:
            return None  # The unit is a socket, a mount or a timer. Only services are listed.
        name = f"{name.partition('@')[0]}@" if "@" in name and name not in known else name
    if name in known:
        return None
    close = difflib.get_close_matches(name, known, 2)
    hint = f"; did you mean {' or '.join(close)}?" if close else ""
    return ParameterProblem("warning", "missing-agent", agent.type, _WHERE[standard].format(agent.type) + hint)
