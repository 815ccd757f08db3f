"""What a user asks of the folders of a service."""

import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from agents.common.foreign_text import written_path
from agents.storage.mirror.scope import is_within


@dataclass(frozen=True, slots=True)
class FolderRequest:
    """A value that is None keeps what the service has. `source`: the node whose files count."""

    added: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()
    exclude: tuple[str, ...] | None = None
    reload_on: tuple[str, ...] | None = None
    reload_with: str | None = None
    source: str = ""
    lacks_volume: bool = False
    """Whether the plan has found that the nodes cannot have a volume. No advice then names one."""

    @classmethod
    def of(
        cls,
        added: Sequence[str] = (),
        removed: Sequence[str] = (),
        exclude: Sequence[str] = (),
        reload_on: Sequence[str] = (),
        reload_with: str | None = None,
        source: str = "",
    ) -> FolderRequest:
        """Return the wish for what a user has typed. An empty word clears its list."""
        patterns = tuple(dict.fromkeys(filter(None, exclude))) if exclude else None
        triggers = _paths(filter(None, reload_on)) if reload_on else None
        return cls(_paths(added), _paths(removed), patterns, triggers, reload_with, source)

    def leading_to(self, real: Mapping[str, str]) -> FolderRequest:
        """Return the wish with the real paths of some folders, also in the paths below them."""

        def moved(paths: tuple[str, ...]) -> tuple[str, ...]:
            tops = ((path, next((top for top in real if is_within(path, top)), "")) for path in paths)
            return tuple(dict.fromkeys(real.get(top, "") + path.removeprefix(top) for path, top in tops))

        exclude, reload_on = self.exclude and moved(self.exclude), self.reload_on and moved(self.reload_on)
        return replace(self, added=moved(self.added), exclude=exclude, reload_on=reload_on)

    @property
    def words(self) -> list[str]:
        """The options as people type them."""
        options = {
            "--folder": self.added,
            "--no-folder": self.removed,
            "--exclude": () if self.exclude is None else self.exclude or ("",),
            "--reload-on": () if self.reload_on is None else self.reload_on or ("",),
            "--reload-with": () if self.reload_with is None else (self.reload_with,),
            "--source": (self.source,) if self.source else (),
        }
        return [word for option, values in options.items() for value in values for word in (option, value)]


def _paths(typed: Iterable[str]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(each and written_path(os.path.normpath(each)) for each in typed))
