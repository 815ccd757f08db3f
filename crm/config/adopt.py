"""Copy the timers, links and addresses from another node's vigil.toml, and keep everything else as it is written.

The tables `[timers]`, `[[links]]` and `[[nodes]]` are the same on all nodes. They are copied with their
comments. Then the result is checked: it must have the other file's timers, links and nodes, and nothing else may have
changed.
"""

from dataclasses import replace

from crm.config import document
from crm.config.loading import loads
from crm.config.model import Config
from crm.config.problems import ConfigError, Problem

TABLES = ("timers", "links", "nodes")


def adopt(text: str, given: str, where: str = "vigil.toml") -> str:
    """Return the file's text with the timers, links and nodes of another file.

    Raise ConfigError if that is impossible.
    """
    before, wanted = loads(text, where), loads(given, f"the file of the node where the command was given, for {where}")
    if [(node.id, node.name, node.votes) for node in before.nodes] != [
        (node.id, node.name, node.votes) for node in wanted.nodes
    ]:
        text = "other nodes are listed; add, remove or rename nodes with crm cluster add, remove, rename"
        raise ConfigError(where, [Problem(0, "nodes", text)])
    if before.timers == wanted.timers and before.links == wanted.links and before.nodes == wanted.nodes:
        return text
    own, others = document.parse(text), document.parse(given)
    for name in TABLES:
        if name in others:
            document.put(own, name, others[name])
        elif name in own:
            document.remove(own, name)
    changed = document.dump(own)
    _compare(before, wanted, loads(changed, where), where)
    return changed


def _compare(before: Config, wanted: Config, after: Config, where: str) -> None:
    """Raise ConfigError unless the timers, links and nodes are the wanted ones and nothing else has changed."""
    # Some times of the quorum and of the watchdog follow from the timers.
    watchdog = replace(before.watchdog, timeout_ms=after.watchdog.timeout_ms)
    same = replace(
        before, timers=after.timers, links=after.links, nodes=after.nodes, quorum=after.quorum, watchdog=watchdog
    )
    if (after.timers, after.links, after.nodes) != (wanted.timers, wanted.links, wanted.nodes) or same != after:
        text = "the other timers, links or nodes would change further settings of this file; change the file by hand"
        raise ConfigError(where, [Problem(0, "", text)])
