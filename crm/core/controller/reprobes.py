"""The DC's part of looks (`crm.policy.reprobe_triggers`): keeps the attribute `#unwatched`, and remembers finished
looks.

Theory of operation. Each decision names what is not managed, and the DC adds that to the attribute of each node. So the
next DC knows it, too. When a resource is managed again, the decisions have looks for it until the DC removes its word.

A look that confirms the history leaves no trace there, so the next decision asks for it again. The DC leaves it out for
as long as each decision asks for it, and the resource has not been started since. Otherwise frequent aborts could delay
a start for ever. A new DC repeats the looks.

A maintenance can begin and end while a slow operation keeps the DC from deciding. Nobody knows its scope then, so all
resources count as unwatched.
"""

import json
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Final

from lxml import etree

from crm.cib.records import reprobes
from crm.cib.records.reprobes import EVERYTHING, LOOK, MANAGED_AGAIN, MARKS, OCCASION, SPARE_CHECK, UNWATCHED
from crm.core.controller import status
from crm.core.controller.messages import Changes, Result
from crm.core.controller.status import Attributes, Operation, Update
from crm.core.controller.transitions.graph import Action, Graph

REACTION_MS: Final = 1000
"""No person acts within a maintenance that is shorter than this."""
_MAY_UNMANAGE: Final = etree.XPath(
    "boolean(configuration//nvpair[@name='maintenance-mode' or @name='maintenance' or @name='is-managed']"
    " | status/node_state/transient_attributes/*/nvpair[@name='maintenance'])"
)


class Reprobes:
    """The looks of one DC in one view."""

    def __init__(self) -> None:
        self._done: set[tuple[str, ...]] = set()
        self._undecided_ms: int | None = None
        """Since when settings that may be a maintenance have been waiting for a decision."""

    def on_asked(self) -> None:
        """Note that the policy engine has been given the present settings."""
        self._undecided_ms = None

    def on_settings(self, document: etree._Element, now_ms: int) -> list[Update]:
        """Return the updates after a change of the configuration, or of a node's transient `maintenance`."""
        since_ms = self._undecided_ms
        if since_ms is None or now_ms - since_ms < REACTION_MS:
            self._undecided_ms = (now_ms if since_ms is None else since_ms) if _MAY_UNMANAGE(document) else None
            return []
        self._done.clear()
        self._undecided_ms = now_ms if _MAY_UNMANAGE(document) else None
        known = (each.get("id", "") for each in document.iterfind("status/node_state[lrm]"))
        return _changed(document, {node_id: [EVERYTHING] for node_id in known}, {})

    def on_decision(self, document: etree._Element, graph: Graph, *, current: bool) -> tuple[Graph, list[Update]]:
        """Return the graph without the looks that have ended, and the updates of `#unwatched`.

        `current`: nothing has changed since the decision was asked for.
        """
        asked = {each.action.id: _key(each.action) for each in graph.synapses if _is_look(each.action)}
        self._done.intersection_update(asked.values())
        ended = {number for number, key in asked.items() if key in self._done}
        open_looks = asked.keys() - ended
        if open_looks and graph.keep_stopped:
            # `stop_only` changes the configuration at once. So it waits for a decision that knows the results.
            kept = {name: value for name, value in graph.attributes.items() if name != "keep-stopped"}
            graph = replace(
                graph, synapses=tuple(s for s in graph.synapses if s.action.id in open_looks), attributes=kept
            )
        elif ended:
            rest = (each for each in graph.synapses if each.action.id not in ended)
            left = (replace(each, inputs=tuple(n for n in each.inputs if n not in ended)) for each in rest)
            graph = replace(graph, synapses=tuple(left))
        added, settled = json.loads(graph.attributes.get(MARKS, "[{},{}]"))
        return graph, _changed(document, added, settled if current and not open_looks else {})

    def on_result(self, action: Action, result: Result, changes: Changes) -> None:
        """Note the end of an action of the transition."""
        if action.resource is None:
            return
        if action.task in ("start", "promote", "migrate_from") and self._done:
            self._done = {key for key in self._done if key[0] != action.resource.id or key[1] == MANAGED_AGAIN}
        elif _is_look(action) and action.meta(OCCASION) != SPARE_CHECK:  # That result removes its own occasion.
            entries = (each.entry for each in changes.updates if isinstance(each, Operation))
            if result.ok or any(entry.get("transition-key") == result.transition_key for entry in entries):
                self._done.add(_key(action))


def sets(name: str, updates: Iterable[Update]) -> bool:
    """Return whether updates change the transient attribute with this name on any node."""
    return any(isinstance(each, Attributes) and name in each.values for each in updates)


def without_looks(graph: Graph) -> Graph:
    """Return the actions that the policy engine has decided on. The result is for describing, not for running."""
    return replace(graph, synapses=tuple(each for each in graph.synapses if not _is_look(each.action)))


def _is_look(action: Action) -> bool:
    return action.is_probe and action.meta(LOOK) is not None


def _key(look: Action) -> tuple[str, ...]:
    resource = "" if look.resource is None else look.resource.id
    return resource, look.meta(OCCASION) or "", look.node or "", look.meta(LOOK) or ""


def _changed(
    document: etree._Element, added: Mapping[str, Iterable[str]], removed: Mapping[str, Iterable[str]]
) -> list[Update]:
    updates: list[Update] = []
    for node_id in sorted({*added, *removed}):
        before = reprobes.unwatched(status.transient_attributes(document, node_id))
        words = before.difference(removed.get(node_id, ())).union(added.get(node_id, ()))
        if words != before:
            value = " ".join(sorted(words)) or None
            updates.append(Attributes(node_id, status.node_name(document, node_id), {UNWATCHED: value}))
    return updates
