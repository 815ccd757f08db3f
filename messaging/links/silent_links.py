"""Finds the links that have failed, flap, or lose large packets, while the cluster still works."""

from collections.abc import Iterator, Mapping
from typing import Any

from messaging.quorum.risk import Risk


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


def flapping_links(answer: Mapping[str, Any]) -> list[Risk]:
    """Return a text for each link to an online node that is interrupted again and again, also while it is down."""
    return [
        Risk(
            f"link {number} to {peer['name']} flaps: it was interrupted {found['interruptions']} times, "
            f"for up to {found['longest_ms'] / 1000:.1f} s",
            f"link-{number}",
            (peer["name"],),
        )
        for number, peer in _to_online_nodes(answer)
        if (found := peer.get("flapping"))
    ]


def narrow_links(answer: Mapping[str, Any]) -> list[Risk]:
    """Return a text for each link to an online node that loses large packets."""
    return [
        Risk(
            f"link {number} to {peer['name']} loses packets of {size} bytes without an error, and carries small ones",
            f"link-{number}",
            (peer["name"],),
        )
        for number, peer in _to_online_nodes(answer)
        if (size := peer.get("lost_bytes"))
    ]


def _to_online_nodes(answer: Mapping[str, Any]) -> Iterator[tuple[int, Mapping[str, Any]]]:
    online = {peer.get("name") for peer in answer.get("peers", []) if peer.get("state") in ("alive", "late")}
    for link in answer.get("links", []):
        yield from ((link.get("number"), peer) for peer in link.get("peers", []) if peer.get("name") in online)
