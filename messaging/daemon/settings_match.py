"""Compares the settings that must be the same on all nodes. No I/O.

Each node sends the others a fingerprint of these sections of its vigil.toml. A node that was off during a change still
has its old file. It can join, but after the next fault it counts other votes or waits for other times than the rest.
"""

import hashlib
import json
from collections.abc import Collection, Mapping

from messaging.config import MessagingConfig
from messaging.quorum.risk import Risk

SETTLED_MS = 10_000
"""Time for a change to reach all nodes. Only a difference that lasts longer is reported."""
_REMEDY = {
    "[[nodes]]": "behind NAT use host names; else give the node with the old list the new one: crm cluster invite NODE",
    "[timers]": "on the node with the right file: crm cluster reload",
    "[quorum]": "correct the file, and restart that node: crm cluster restart",
}


def fingerprints(config: MessagingConfig) -> dict[str, str]:
    """Return a short digest of each section that must be the same on all nodes."""
    timers, quorum = config.timers, config.quorum
    sections = {
        "[[nodes]]": [
            [node.node_id, node.name, node.votes, *(f"{each.host} {each.port}" for each in node.endpoints)]
            for node in sorted(config.nodes, key=lambda node: node.node_id)
        ],
        "[timers]": [timers.keepalive_ms, timers.warntime_ms, timers.deadtime_ms, timers.initdead_ms],
        # Values that follow from the number of nodes are left out. One difference would otherwise name two sections.
        "[quorum]": [quorum.ignore, quorum.tie_breaker.kind.value, quorum.auto_tie_breaker, quorum.last_man_standing],
    }
    return {name: hashlib.sha256(json.dumps(value).encode()).hexdigest()[:16] for name, value in sections.items()}


class SettingsMatch:
    """Compares the other nodes' settings with this node's, and remembers since when they differ."""

    def __init__(self, config: MessagingConfig) -> None:
        self.own = fingerprints(config)
        self._told: dict[int, Mapping[str, str]] = {}
        self._since_ms: dict[int, int] = {}

    def use(self, config: MessagingConfig, now_ms: int) -> None:
        """Replace this node's settings, and compare the other nodes with them again."""
        self.own = fingerprints(config)
        for peer in self._told:
            self._compare(peer, now_ms)

    def told(self, peer: int, sections: Mapping[str, str], now_ms: int) -> None:
        """Store the fingerprints of another node, and compare them."""
        self._told[peer] = sections
        self._compare(peer, now_ms)

    def _compare(self, peer: int, now_ms: int) -> None:
        if self._differing(peer):
            self._since_ms.setdefault(peer, now_ms)
        else:
            self._since_ms.pop(peer, None)

    def _differing(self, peer: int) -> list[str]:
        return [name for name, digest in self.own.items() if self._told[peer].get(name, digest) != digest]

    def describe(self, members: Collection[int], names: Mapping[int, str], now_ms: int) -> list[Risk]:
        """Return sentences that name the members whose settings differ, and the remedy.

        Members with the same differing sections share a sentence.
        """
        found: dict[tuple[str, ...], list[str]] = {}
        for peer, since_ms in sorted(self._since_ms.items()):
            if peer in members and now_ms - since_ms >= SETTLED_MS:
                found.setdefault(tuple(self._differing(peer)), []).append(names.get(peer, str(peer)))
        return [
            Risk(
                f"this node has another {' and '.join(sections)} in vigil.toml than {', '.join(who)}; "
                f"{_REMEDY[sections[0]]}",
                "settings",
                who,
            )
            for sections, who in found.items()
        ]
