"""Loads at a daemon's start what `lazy import` would load at its first use.

Theory of operation. A command lives for a moment, so it gains by a late import. A daemon or a keeper does not: the
import could wait for a disk that hangs, or find a file of the next release. So each of them calls `load_all` before it
serves. `tests/unit/test_late_imports.py` checks that, and lists the few imports that remain inside functions.
"""

import gc
import sys
from types import FunctionType, LazyImportType, ModuleType

from agents import PACKAGES


def load_all() -> None:
    """Carry out the lazy imports of Vigil's loaded modules, and of the modules that these bring."""
    while pending := find_pending():
        for module, name in pending:
            setattr(module, name, getattr(module, name))
    _drop_annotations()


def find_pending() -> list[tuple[ModuleType, str]]:
    """Return each lazy import that has not been carried out, as its module and the name that it binds.

    A name in `__all__` does not count. A package only offers it, and whoever imports the name loads it.
    """
    ours = [module for path, module in sys.modules.copy().items() if path.partition(".")[0] in PACKAGES]
    return [
        (module, name)
        for module in ours
        for name, value in vars(module).copy().items()
        if isinstance(value, LazyImportType) and name not in vars(module).get("__all__", ())
    ]


def _drop_annotations() -> None:
    """Free the code that would compute the annotations of Vigil's functions. No daemon reads them, and it is large."""
    for each in gc.get_objects():
        if type(each) is FunctionType and str(each.__module__).partition(".")[0] in PACKAGES:
            each.__annotate__ = None
