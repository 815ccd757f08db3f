"""The value for a problem that would matter at the next fault."""

from collections.abc import Iterable
from typing import Self


class Risk(str):
    """A sentence for people, with the fields by which programs tell one risk from another.

    `condition`: its kind. Findings have it in their identity, so it never changes. `nodes`: those that it is about.
    """

    __slots__ = ("condition", "nodes")
    condition: str
    nodes: tuple[str, ...]

    def __new__(cls, text: str, condition: str = "", nodes: Iterable[str] = ()) -> Self:
        made = super().__new__(cls, text)
        made.condition, made.nodes = condition, tuple(nodes)
        return made

    def to_json(self) -> dict[str, object]:
        return {"text": str(self), "condition": self.condition, "nodes": list(self.nodes)}
