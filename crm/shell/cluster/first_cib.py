"""Writes the first configuration of a node, as a step of `crm cluster init` or `restore` that can be undone."""

import shutil
from collections.abc import Callable

from crm.cib.replication import initial
from crm.cib.replication.store import CibStore
lazy from crm.config import Config


def written(config: Config, then: Callable[[], None] | None) -> Callable[[], None] | None:
    """Return a function that writes the first configuration, and then calls `then`.

    If `then` raises an error, the configuration is removed. A node that has a configuration keeps it.
    """
    folder = config.state_dir / "cib"
    if folder.exists():
        return then

    def write() -> None:
        try:
            initial.save(CibStore(folder), config.cluster_name)
            if then is not None:
                then()
        except BaseException:
            shutil.rmtree(folder, ignore_errors=True)
            raise

    return write


def signed(config: Config, then: Callable[[], None] | None) -> Callable[[], None]:
    """Return a function that signs a restored configuration, and then calls `then`.

    Without a signature, the daemon would warn of a file that somebody has put there by hand.
    """
    folder = config.state_dir / "cib"

    def sign() -> None:
        signature = folder / "cib.xml.sig"
        try:
            signature.unlink(missing_ok=True)  # It would belong to a document that is gone.
            CibStore(folder).load()
            if then is not None:
                then()
        except BaseException:
            signature.unlink(missing_ok=True)
            raise

    return sign
