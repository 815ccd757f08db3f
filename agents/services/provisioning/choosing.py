"""Decides which files of this node may be replaced by those of another one. It only reads.

Theory of operation. A file is replaced only if nothing of this node's own is lost from its place:

- it is missing, or is as a package has shipped or generated it, or
- both nodes remember it as equal, and it has not changed here since (`Memory`), or
- this node lacks the service altogether, and a person has seen the list.

Any other difference is an edit on this node. It stays, and the checks report it.
"""

import json
import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from hashlib import sha256
from pathlib import Path
from typing import Final, NamedTuple, Self
from urllib.parse import quote

from agents.common.linux import durable
from agents.services.provisioning import files
from agents.services.provisioning.manifest import File, Kind, Manifest, Use
from agents.services.units.node_files import is_of_the_node
from agents.storage.mirror.scope import is_within

APART: Final = "apart"
"""Stands for a file that has differed when the nodes first compared it. That is taken to be on purpose."""
UNKNOWN: Final = "unknown"
MAX_GONE: Final = 10
"""More settings do not vanish at once by an edit, but by an accident or with their package."""


@dataclass(frozen=True, slots=True)
class Memory:
    """What this node and one other node have last had in common.

    `marks`: for each setting and each place with programs, its digests on both nodes. `paths`: the settings by unit.
    """

    marks: Mapping[str, str] = frozendict()
    paths: Mapping[str, Sequence[str]] = frozendict()

    @classmethod
    def load(cls, home: str, node: str) -> Self:
        """Return an empty one if it is missing or damaged. No file is replaced because of that."""
        with suppress(OSError, ValueError, TypeError):
            return cls(**json.loads(_locate(home, node).read_bytes()))
        return cls()

    def save(self, home: str, node: str) -> None:
        durable.make_folder((file := _locate(home, node)).parent)
        durable.write_atomically(file, json.dumps({"marks": dict(self.marks), "paths": dict(self.paths)}).encode())

    def updated(self, manifest: Manifest, marks: Mapping[str, str]) -> Memory:
        """Return it with some new marks. An empty one ends its entry."""
        known = {path: mark for path, mark in {**self.marks, **marks}.items() if mark}
        own = [each.path for each in manifest.used_as(Use.SETTING)]
        paths = {
            unit: sorted({*own, *(each for each in self.paths.get(unit, ()) if each in known)})
            for unit in manifest.units
        }
        return Memory(known, {**self.paths, **paths})

    def shared_with(self, other: Memory) -> Memory:
        """Return what both remember. A node that is new, or was set back, remembers something else."""
        marks = {path: mark if other.marks.get(path) == mark else UNKNOWN for path, mark in self.marks.items()}
        marks |= dict.fromkeys(other.marks.keys() - marks.keys(), UNKNOWN)
        return Memory(marks, {unit: paths for unit, paths in self.paths.items() if unit in other.paths})

    def gone(self, manifest: Manifest) -> list[str]:
        """Return the settings of a manifest's units that were removed on this node."""
        known = {path for unit in manifest.units for path in self.paths.get(unit, ())}
        counted = (each for each in known if not any(is_within(each, top) for top in manifest.skipped))
        found = sorted((each for each in counted if not os.path.lexists(each)), reverse=True)
        return found if len(found) <= MAX_GONE else []


def _locate(home: str, node: str) -> Path:
    return Path(home, "equal-with", f"{quote(node, safe='')}.json")


def mark_of(*alike: File | Sequence[File]) -> str:
    """Return the entry of a `Memory` for the versions of a file or place. They differ in the machines' own words."""
    texts = (ascii([(one.path, one.mark) for one in ([each] if isinstance(each, File) else each)]) for each in alike)
    return " ".join(sorted({sha256(each.encode()).hexdigest()[:32] for each in texts}))


class Change(NamedTuple):
    """`new` None: the file is removed."""

    new: File | None
    old: File | None

    @property
    def path(self) -> str:
        either = self.new or self.old
        assert either is not None
        return either.path


@dataclass(slots=True)
class Choice:
    """`marks`: the news for the `Memory`, without those of the `changes`."""

    changes: list[Change] = field(default_factory=list)
    edited: list[str] = field(default_factory=list)
    marks: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Rules:
    """`is_bare`: this node lacks the service. `before`: the paths that it had before the installation began.

    `is_unedited` knows the files of packages. Without it, only what the nodes remember counts.
    """

    memory: Memory = field(default_factory=Memory)
    gone: Sequence[str] = ()
    is_bare: bool = False
    before: Collection[str] = ()
    is_unedited: Callable[[File], bool] | None = None


def choose_settings(manifest: Manifest, rules: Rules) -> Choice:
    made, closed = Choice(), list[str]()
    is_first = not all(each in rules.memory.paths for each in manifest.units)
    for new in manifest.used_as(Use.SETTING):
        if any(is_within(new.path, each) for each in closed):
            continue
        old, known = files.describe(new.path), rules.memory.marks.get(new.path)
        if old and ((old.mark == new.mark and not (new.is_own and rules.is_bare)) or known == mark_of(old, new)):
            made.marks[new.path] = mark_of(old, new)
        elif _may_replace(new, old, known, rules, is_first=is_first):
            made.changes.append(Change(new, old))
        else:
            made.edited.append(new.path)
            made.marks |= {new.path: APART} if known is None and is_first else {}
            is_closed = old is None or old.kind is not Kind.FOLDER or new.is_chosen
            closed += [new.path] if new.kind is Kind.FOLDER and is_closed else []
    made.changes += (Change(None, old) for old in _surplus(manifest, rules))
    return made


def _may_replace(new: File, old: File | None, known: str | None, rules: Rules, *, is_first: bool) -> bool:
    if old is None:
        return rules.is_unedited is not None or (known is None and not is_first)
    if old.kind is Kind.FOLDER and new.kind is not Kind.FOLDER:
        return rules.is_bare and old.path not in rules.before
    if mark_of(old) in (known or "").split():
        return True
    if rules.is_bare:
        is_foreign = new.is_chosen and old.owner != new.owner and old.path in rules.before
        return not is_foreign
    return known != APART and rules.is_unedited is not None and rules.is_unedited(old)


def _surplus(manifest: Manifest, rules: Rules) -> Iterator[File]:
    """Yield what the other node has removed, such as the default site of a web server. A folder comes last."""
    if rules.is_bare:
        listed = {*(each.path for each in manifest.files), *rules.before}
        added = (each for each in present_settings(manifest) if each not in listed)
        yield from filter(None, map(files.describe, sorted(added, reverse=True)))
        return
    for old in filter(None, map(files.describe, rules.gone)):
        if mark_of(old) in rules.memory.marks.get(old.path, "").split():
            yield old


def present_settings(manifest: Manifest) -> set[str]:
    """Return the paths that this node has in the places of a manifest's settings."""

    def skips(path: str) -> bool:
        return is_of_the_node(path) or any(is_within(path, each) for each in manifest.skipped)

    inside = (path for top in manifest.folders for path in files.walk(top, Use.SETTING, skips))
    return set(filter(os.path.lexists, (*inside, *(each.path for each in manifest.used_as(Use.SETTING)))))


def wanted_programs(roots: Iterable[str], memory: Memory, *, is_bare: bool) -> list[str]:
    """Return the places that this node may get. People who have deployed a program here go on doing that."""
    return [each for each in roots if is_bare or each in memory.marks or not os.path.lexists(each)]


def choose_programs(manifest: Manifest, rules: Rules) -> Choice:
    """Take a place as a whole or not at all, because half of each of two releases would be neither."""
    made = Choice()
    for root in wanted_programs(manifest.programs, rules.memory, is_bare=rules.is_bare):
        listed = [each for each in manifest.used_as(Use.PROGRAM) if is_within(each.path, root)]
        pairs = [Change(each, files.describe(each.path, Use.PROGRAM)) for each in listed]
        changes = [Change(new, old) for new, old in pairs if new and not (old and old.mark == new.mark)]
        top = pairs[0] if pairs else Change(None, None)
        is_foreign = bool(top.new and top.old and top.new.is_chosen and top.old.owner != top.new.owner)
        is_free = top.old is None or rules.is_bare or _is_as_copied(root, manifest, rules.memory)
        if changes and (is_foreign or not is_free):
            made.edited.append(root)
        else:
            made.changes += changes
    return made


def describe_program(root: str, manifest: Manifest) -> str:
    """Return the entry of a `Memory` for a place with programs on this node. Its settings have their own."""
    others = (*manifest.skipped, *(each.path for each in manifest.used_as(Use.SETTING)))
    paths = files.walk(root, Use.PROGRAM, lambda path: any(is_within(path, each) for each in others))
    return mark_of([each for path in paths if (each := files.describe(path, Use.PROGRAM))])


def _is_as_copied(root: str, manifest: Manifest, memory: Memory) -> bool:
    return describe_program(root, manifest) == memory.marks.get(root)
