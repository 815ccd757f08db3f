"""Writes the first configuration (`crm.cib.first`) as a step of `crm cluster init` that can be undone."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from typing import TYPE_CHECKING

from crm.cib import first
from crm.cib.store import CibStore

if TYPE_CHECKING:
    from crm.config import Config


def written(config: Config, then: Callable[[], None] | None) -> Callable[[], None] | None:
    """Return a function that writes the first configuration, and then calls `then`.

    If `then` raises an error, the configuration is removed. A node that has a configuration keeps it.
    """
    folder = config.state_dir / "cib"
    if folder.exists():
        return then

    def write() -> None:
        try:
            first.save(CibStore(folder), config.cluster_name)
            if then is not None:
                then()
        except BaseException:
            shutil.rmtree(folder, ignore_errors=True)
            raise

    return write
