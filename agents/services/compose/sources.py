"""Finds the files from which Compose reads a project, by watching it.

Theory of operation. Compose does not tell what it includes or extends, nor which files of variables these have. So it
runs in a mount namespace of its own, and fanotify reports each file that is opened there. What it also opens for an
empty project is its own. The kernel tells real paths, so a symbolic link on the way to an included file is not seen.
"""

import os
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Final

from agents.common.linux import fanotify, mount_table
from agents.runner.host import StepError
from agents.services.compose import docker, places
from agents.services.compose.docker import Invocation
from agents.storage.mirror.scope import is_within

_ONLY_LOCAL: Final = frozendict(COMPOSE_EXPERIMENTAL_GIT_REMOTE="false", COMPOSE_EXPERIMENTAL_OCI_REMOTE="false")
"""With these, Compose refuses to include a repository or a registry's artifact."""
_OF_THE_KERNEL: Final = ("/proc", "/sys", "/dev")


def list_files(called: Invocation, services: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the files of some services, and a sentence if there may be more. Raise StepError for a remote one."""
    named = [*called.files, *called.env_files]

    def read() -> None:
        try:
            called.run("config", "--format", "json", "--", *services, profiles=(), given=_ONLY_LOCAL)
        except StepError as error:
            raise StepError(f"a start must not need a remote file; copy each one into the project ({error})") from None

    try:
        opened = _watch(read) - {*map(os.path.realpath, named)}
        if any(not is_within(each, os.path.realpath(called.folder)) for each in opened - _list_own()):
            _list_own.cache_clear()  # An upgrade may have given Compose other files.
        return [*named, *sorted(opened - _list_own())], []
    except OSError as error:
        read()
        unseen = f"this node cannot see which further files Compose reads (fanotify: {error.strerror})"
        return named, [f"{unseen}. Each node needs those outside the project's folder"]


@cache
def _list_own() -> set[str]:
    empty = '{"name": "empty", "services": {"empty": {"image": "empty"}}}'
    return _watch(lambda: docker.run_compose("--file", "-", "config", "--format", "json", text=empty))


def _watch(run: Callable[[], object]) -> set[str]:
    """Return the files that the programs of a function open. Raise OSError if the kernel does not permit that."""

    def in_namespace() -> set[str]:
        os.unshare(os.CLONE_NEWNS)  # It holds only for this thread and its children, and ends with them.
        group = fanotify.create()
        try:
            for each in mount_table.read_all():
                # The server of a file system may hang.
                if each.kind not in places.OF_NETWORK and not any(is_within(each.point, top) for top in _OF_THE_KERNEL):
                    with suppress(FileNotFoundError, PermissionError):  # A container may have ended.
                        fanotify.watch_opens(group, each.point)
            run()
            return set(_read_paths(group))
        finally:
            os.close(group)

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(in_namespace).result()


def _read_paths(group: int) -> Iterator[str]:
    with suppress(BlockingIOError):
        while True:
            descriptors = [each for each in fanotify.read(group)[0] if each != fanotify.OVERFLOW]
            try:
                yield from (str(Path(f"/proc/self/fd/{each}").readlink()) for each in descriptors)
            finally:
                for each in descriptors:
                    os.close(each)
