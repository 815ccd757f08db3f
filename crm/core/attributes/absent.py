"""Keeps attribute values that were set for a node while its crm was away.

Theory of operation. A node that returns reports its own transient attributes, which lack the changes made in its
absence. But the clients of those changes were told that they are done. So each member of a quorate view keeps the
values that are set for absent nodes. If a node returns and its machine was not restarted, the DC sets these values
again. Each member then removes the values that were set again, so nothing is lost if the DC dies in between. A machine
that was restarted, or is known to be off, has lost its attributes, and the kept values are deleted.
"""

from collections.abc import Iterable, Mapping


class AbsentNotes:
    """Kept values by node id and attribute name (None: deleted)."""

    def __init__(self) -> None:
        self._notes: dict[str, dict[str, str | None]] = {}

    def note(self, node_id: str, values: Mapping[str, str | None]) -> None:
        """Keep values that were set for an absent node. The last value of a name counts."""
        known = self._notes.setdefault(node_id, {})
        for name, value in values.items():
            known.pop(name, None)
            known[name] = value

    def drop(self, node_id: str, names: Iterable[str]) -> None:
        """Remove the kept values of these attributes. The node has received newer ones itself."""
        known = self._notes.get(node_id, {})
        for name in names:
            known.pop(name, None)
        if not known:
            self._notes.pop(node_id, None)

    def forget(self, node_id: str) -> None:
        self._notes.pop(node_id, None)

    def of(self, node_id: str) -> dict[str, str | None]:
        return dict(self._notes.get(node_id, {}))
