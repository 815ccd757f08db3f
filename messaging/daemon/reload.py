"""Reads a changed configuration for a running daemon: another list of nodes, or other timers and links.

vigild writes the resolved files. `messaging.daemon.settings_change` decides what may change. All refusals are
ValueErrors whose text is meant for the operator.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from messaging.config import MessagingConfig, load_resolved
from messaging.daemon import settings_change
from messaging.errors import SetupError
from messaging.links.network import Network
from messaging.watchdog.core import presumed_ms

RESOLVED = "resolved.json"
"""File in RUN_DIR with the resolved form of vigil.toml, written by vigild."""
NEXT = "next.json"
"""The same for a new file that will replace vigil.toml."""


def read_nodes(present: MessagingConfig, name: str) -> MessagingConfig:
    """Return a configuration with a changed list of nodes. Raise ValueError if anything else has changed."""
    try:
        fresh = settings_change.final(present, load_resolved(present.run_dir / name))
    except SetupError as error:
        raise ValueError(str(error)) from None
    others = replace(fresh, nodes=present.nodes, quorum=present.quorum)
    if changed := settings_change.changed_sections(present, others):
        how = "crm cluster reload" if set(changed) <= {"[timers]", "[[links]]"} else "a restart of this node's daemons"
        raise ValueError(
            f"{' and '.join(changed)} of vigil.toml has changed, too, and is not in force yet: "
            f"first do that, with {how}"
        )
    if fresh.quorum.tie_breaker != present.quorum.tie_breaker:
        raise ValueError("the tie-breaker has changed in vigil.toml: restart this node's daemons first")
    return fresh


class TimingChange:
    """This node's part in a change of timers and links. `use` gets each configuration that comes into force."""

    def __init__(self, network: Network, use: Callable[[MessagingConfig], None]) -> None:
        self.patience_ms = 0
        """While the timers change: the least time to wait until the watchdog of another node has reset it."""
        self._network = network
        self._use = use
        self._before: MessagingConfig | None = None
        """The earlier configuration while a change is in progress."""

    def take_step(self, present: MessagingConfig, step: str) -> dict[str, Any]:
        """Take one step towards new timers and links. Raise ValueError if this is not possible."""
        try:
            match step:
                case "check":
                    settings_change.check(present, load_resolved(present.run_dir / NEXT))
                case "announce":
                    wanted = load_resolved(present.run_dir / NEXT)
                    self.patience_ms = presumed_ms(settings_change.between(present, wanted))
                case "widen":
                    wanted = load_resolved(present.run_dir / NEXT)
                    self._before = self._before or present
                    self._network.widen(wanted)
                    self._use(settings_change.between(present, wanted))
                case "heard":
                    return {"silent": [present.node(peer).name for peer in self._network.silent()]}
                case "settle":
                    wanted = settings_change.final(present, load_resolved(present.run_dir / RESOLVED))
                    settings_change.check(present, wanted)
                    self._network.settle(wanted)
                    self._use(wanted)
                case "undo" if self._before is not None:
                    self._network.settle(self._before)
                    self._use(self._before)
                case "undo" | "end":
                    pass
                case _:
                    raise ValueError(f"unknown step {step!r}")
        except SetupError as error:
            raise ValueError(str(error)) from None
        if step in ("undo", "end"):
            self._before, self.patience_ms = None, 0
        return {}


def read_equipment(present: MessagingConfig) -> MessagingConfig:
    """Return the prepared configuration with another tie-breaker or watchdog. Raise ValueError or SetupError."""
    wanted = load_resolved(present.run_dir / NEXT)
    wanted = replace(settings_change.final(present, wanted), watchdog=wanted.watchdog)
    settings_change.check_equipment(present, wanted)
    return wanted
