"""Keeps the module paths of earlier releases working, for `import` and for `python -m`.

Theory of operation. `former_paths.txt` is the table. The finder in `agents/__init__.py` asks this module only for a
path that has no file, so Vigil's own code never loads it. A former module is the same object as its successor, and no
class exists twice. A former package is an empty stand-in, because its modules may have gone to different places.

Such paths stand in users' programs, in systemd units that a release has written, and in processes that outlive an
upgrade. So an entry is never removed.
"""

import sys
from functools import cache, partial
from importlib import import_module
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import find_spec
from pathlib import Path
from types import CodeType, ModuleType


@cache
def read_table() -> dict[str, str]:
    """Return the successor of each former `MODULE` or `MODULE:NAME`."""
    lines = Path(__file__).with_suffix(".txt").read_text(encoding="utf-8").splitlines()
    rows = (line.split() for line in lines if line and not line.startswith("#"))
    return {row[0]: row[1] for row in rows}


def find_successor(former: str) -> str | None:
    """Return the present path of a module, by its own entry or by that of its nearest package."""
    table, known = read_table(), former
    while known and known not in table:
        known = known.rpartition(".")[0]
    return table[known] + former[len(known) :] if known else None


def find_former(name: str) -> ModuleSpec | None:
    """Return the spec with which Python imports or runs a former path; None if no release had it."""
    successor = find_successor(name)
    present = find_spec(successor) if successor else None
    if present is None or present.origin is None:
        return None
    is_package = present.submodule_search_locations is not None
    loader = _PackageLoader if is_package else _ModuleLoader
    return ModuleSpec(name, loader(present.name, present.origin), origin=present.origin, is_package=is_package)


class _ModuleLoader(SourceFileLoader):
    """`name` and `path` are those of the successor."""

    def get_code(self, fullname: str) -> CodeType | None:
        """Return the code that `python -m` runs."""
        return super().get_code(self.name)

    def exec_module(self, module: ModuleType) -> None:
        successor = import_module(self.name)
        for former, present in read_table().items():
            owner, _, name = former.partition(":")
            if owner == module.__name__ and name:
                home, _, present_name = present.partition(":")
                vars(successor).setdefault(name, getattr(import_module(home), present_name))
        sys.modules[module.__name__] = successor  # Python returns what it finds there.


class _PackageLoader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__getattr__"] = partial(self._find_name, module.__name__)

    def _find_name(self, package: str, name: str) -> object:
        if name.startswith("__") or find_former(f"{package}.{name}"):
            # After this error, `from package import module` imports the module by its former path.
            raise AttributeError(f"module {package!r} has no attribute {name!r}")
        return getattr(import_module(self.name), name)
