"""Finds the links that have failed while the cluster still works over others."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from messaging.risk import Risk


def silent_links(answer: Mapping[str, Any]) -> list[Risk]:
    """Return a text for each link on which an online node is not heard, or is only reached by unicast."""
    alive = {peer.get("name") for peer in answer.get("peers", []) if peer.get("state") == "alive"}
    return [
        Risk(
            f"link {link.get('number')} to {peer.get('name')} "
            f"{'is not reached by the group' if peer.get('by_unicast') else 'is ' + peer['state']}",
            f"link-{link.get('number')}",
            (peer["name"],),
        )
        for link in answer.get("links", [])
        for peer in link.get("peers", [])
        if peer.get("name") in alive and (peer.get("state") in ("down", "never heard") or peer.get("by_unicast"))
    ]
