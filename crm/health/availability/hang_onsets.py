"""Remembers since when the database servers of each member have hung, according to their keepers.

A keeper says that once, with the failure. It dates the outage of the instance that then ends on that node.
"""

from collections.abc import Mapping
from typing import Final

from agents.common.formats import server_silence
from agents.common.formats.server_silence import ServerSilence
from crm.health.availability.recorder import Onset

_SUFFIX: Final = server_silence.ATTRIBUTE.format("")


def concerns(attribute: str) -> bool:
    return attribute.endswith(_SUFFIX)


class HangOnsets:
    def __init__(self) -> None:
        self._known: dict[str, dict[str, tuple[ServerSilence, int]]] = {}
        """By node and service: the silence, and the time of its arrival."""

    def note(self, node: str, attributes: Mapping[str, str], now_ms: int) -> None:
        """Take the present attributes of a member."""
        before, self._known[node] = self._known.get(node, {}), {}
        for name in filter(concerns, attributes):
            if silence := server_silence.parse(attributes[name]):
                service = name.removesuffix(_SUFFIX)
                known = before.get(service)
                self._known[node][service] = known if known and known[0] == silence else (silence, now_ms)

    def of(self, node: str, service: str) -> Onset | None:
        if service not in self._known.get(node, ()):
            return None
        silence, arrived_ms = self._known[node][service]
        return Onset(arrived_ms - silence.down_ms - silence.doubt_ms, arrived_ms - silence.down_ms)
