"""The base library, and all that runs on a node beside the daemons. A layer imports only those above it in this list.

    common     the base library of all four packages
    types      the public types of agents and operations
    sdk        helps to write an agent in Python
    checks     checks of a host that all workloads share
    runner     runs agents and systemd units for the daemon
    keeper     what the keepers of databases and mirrored folders share
    providers  the APIs of rented servers
    network    load balancers, routed addresses and VRRP
    storage    mirrored folders, DRBD and the lock manager
    services   systemd units, virtual machines, containers and small agents
    databases  PostgreSQL, MariaDB and the set-up of databases

Read `runner.core` first. The folders `ocf` and `alerts` have the scripts that the cluster calls.
"""

# Every process of Vigil loads this file, also in Python 3.9 (`agents.sdk`). So it imports nothing that takes time.
from __future__ import annotations

import sys

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence
    from importlib.machinery import ModuleSpec
    from types import ModuleType

PACKAGES = ("agents", "messaging", "fencing", "crm")


class _FormerPaths:
    """The finder for the module paths of earlier releases. It loads their table only if no file has the path."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        if name.partition(".")[0] not in PACKAGES:
            return None
        if found := self.find_file(name, path):
            return found
        from agents.common.former_paths import find_former

        return find_former(name)

    def find_file(self, name: str, path: Sequence[str] | None) -> ModuleSpec | None:
        """Ask Python's own finders. A folder without `__init__.py` does not count: an upgrade can leave it behind."""
        later = sys.meta_path[sys.meta_path.index(self) + 1 :]
        specs = (finder.find_spec(name, path) for finder in later)
        return next((spec for spec in specs if spec and spec.origin), None)


_finder = _FormerPaths()
sys.meta_path.insert(0, _finder)


def offer_names(package: str, successor: str) -> None:
    """Let a package that was once a module offer the names of `successor`, the module in it that has that code now."""

    def find_name(name: str) -> object:
        # `from package import module` asks for the attribute first, and must not load the successor.
        if name.startswith("__") or _finder.find_file(f"{package}.{name}", sys.modules[package].__path__):
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        __import__(f"{package}.{successor}")
        return getattr(sys.modules[f"{package}.{successor}"], name)

    vars(sys.modules[package])["__getattr__"] = find_name
