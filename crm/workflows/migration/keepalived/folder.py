"""The file in the folder of an import that `crm takeover keepalived` reads."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Final

CHANGE_OVER: Final = "change-over.json"


@dataclass(frozen=True, slots=True)
class ChangeOver:
    """`fingerprints`: of each node's keepalived.conf. `statements` switch VRRP on.

    `obstacles` rule a change-over out. `doubts` need `--force`.
    """

    fingerprints: Mapping[str, str]
    statements: Sequence[str]
    obstacles: Sequence[str]
    doubts: Sequence[str]

    def text(self) -> str:
        return json.dumps(asdict(self), indent=2) + "\n"

    @classmethod
    def read(cls, text: str) -> ChangeOver:
        """Read what `text` has written. Raise ValueError for anything else."""
        match json.loads(text):
            case {"fingerprints": dict(nodes), "statements": [*lines], "obstacles": [*hard], "doubts": [*soft]} if all(
                isinstance(each, str) for each in (*nodes.values(), *lines, *hard, *soft)
            ):
                return cls(nodes, lines, hard, soft)
        raise ValueError("expected fingerprints, statements, obstacles and doubts")
