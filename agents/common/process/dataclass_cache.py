"""Stores the compiled methods of dataclasses in `__pycache__`, so that programs start faster.

`dataclasses` writes the methods of each class as text. Without this cache, every process compiles that text again when
it starts. For the crm daemon, this takes half of the time in which it loads its modules.

The cache is optional. Methods that it lacks are compiled as usual, a damaged file counts as missing, and each version
of Python has its own file. `kept` sets the name `exec` in the module `dataclasses`. Python looks there first, and only
then takes the built-in function.
"""

import contextlib
import dataclasses
import marshal
import os
import sys
import zlib
from collections.abc import Iterator
from importlib.util import MAGIC_NUMBER, cache_from_source
from types import CodeType
from typing import Any, Final

_HEAD_BYTES: Final = len(MAGIC_NUMBER) + 4
"""Length of the file's header: the version of the compiled code, and the checksum of the rest."""
MANY: Final = 10_000
"""Number of methods above which a file no longer keeps those of an earlier version of the code."""


class Methods:
    """The compiled methods of one cache file, and those that this process has used."""

    def __init__(self, name: str, folder: str = "") -> None:
        """`name`: name of the cache file. `folder`: its folder, by default `__pycache__` beside this module."""
        folder = folder or os.path.dirname(cache_from_source(__file__))  # noqa: PTH120 (pathlib takes time to load)
        self._path = f"{folder}/{name}.{sys.implementation.cache_tag}.methods"
        self._known = _read(self._path)
        self._used: dict[str, CodeType] = {}

    def begin(self) -> None:
        """Use the cache for each dataclass that is defined from now on, also in forks of this process."""
        dataclasses.exec = self._run  # type: ignore[attr-defined]

    def end(self) -> None:
        """Let `dataclasses` compile by itself again."""
        del dataclasses.exec  # type: ignore[attr-defined]

    def store(self, *, add: bool = False) -> None:
        """Write the used methods to the file if it lacks one of them. `add`: keep the others, unless they are many."""
        if self._used.keys() <= self._known.keys() or sys.dont_write_bytecode:
            return
        self._known = self._known | self._used if add and len(self._known) < MANY else dict(self._used)
        _write(self._path, self._known)

    def _run(self, text: str, *scopes: dict[str, Any]) -> None:
        code = self._known.get(text)
        if code is None:
            code = compile(text, "<string>", "exec", dont_inherit=True)
        self._used[text] = code
        exec(code, *scopes)


@contextlib.contextmanager
def kept(name: str, folder: str = "", *, add: bool = False) -> Iterator[None]:
    """Load the compiled methods of the dataclasses that are defined in this `with` block, and store new ones.

    `add`: as for `Methods.store`.
    """
    methods = Methods(name, folder)
    methods.begin()
    try:
        yield
    finally:
        methods.end()
        methods.store(add=add)


def _read(path: str) -> dict[str, CodeType]:
    """Return the compiled methods by their source text.

    The result is empty if the file is missing, damaged, or from another version of Python.
    """
    with contextlib.suppress(OSError), open(path, "rb") as file:  # noqa: PTH123
        head, body = file.read(_HEAD_BYTES), file.read()
        if head == _head(body):
            found: dict[str, CodeType] = marshal.loads(body)
            return found
    return {}


def _write(path: str, methods: dict[str, CodeType]) -> None:
    """Store the compiled methods if this user may write to the folder. Several processes may do so at the same time."""
    body = marshal.dumps(methods)
    fresh = f"{path}.{os.getpid()}"
    with contextlib.suppress(OSError):
        with open(fresh, "wb") as file:  # noqa: PTH123
            file.write(_head(body) + body)
        os.replace(fresh, path)  # noqa: PTH105


def _head(body: bytes) -> bytes:
    return MAGIC_NUMBER + zlib.crc32(body).to_bytes(4)
