"""Keeps a database's certificate from the cluster in two files, and renews it.

Theory of operation. The certificate has no last day, so no clock can end the replication. It is replaced when the
cluster's keys or the node's addresses change. The file's first line says from which of those it was made.

A server shows one certificate to all. If the site has one for its clients, that one stays. So each keeper tells the
others in an attribute what its server shows, and a standby verifies its primary accordingly.

docs/internals/decisions/0170-databases-are-private.md has the reasons.
"""

import hashlib
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from agents.common.linux import durable
from agents.keeper import files, membership
from agents.keeper.account import privileged
from agents.keeper.cluster import Cluster, View

OF_CLUSTER: Final = "cluster"
BY_PASSWORD: Final = "password"
"""The server proves its certificate with the password of the replication."""
NO_TLS: Final = "none"
"""The server has started without `tls`. Only its keeper can say so, and nobody on the network."""
_ATTRIBUTE: Final = "{}-certificate"
_BEGIN: Final = "-----BEGIN CERTIFICATE-----"


def server_name(node: str) -> str:
    """Return the name in a node's certificate (`crm.config.certificates.server_name`)."""
    return f"{node.encode().hex()}.database.vigil"


class Certificate:
    """`own`: the file with key and certificate. `trusted`: that with the authorities. The server owns both."""

    def __init__(self, folder: Path, node: str, addresses: Mapping[str, str] = frozendict()) -> None:
        self.own, self.trusted = folder / "vigil-server.pem", folder / "vigil-authority.pem"
        self._node, self._addresses = node, addresses

    def renew(self) -> bool:
        """Write the files, unless they are current. Return whether a running server has to load them. Raise OSError."""
        with privileged():
            settings = membership.read_settings()
            key_file = Path(settings["cluster"]["key_file"])
            keys = key_file.read_bytes()
        hosts = [each.partition("%")[0] for each in membership.own_addresses(settings, self._node, self._addresses)]
        origin = f"# {hashlib.sha256(repr((keys, self._node, hosts)).encode()).hexdigest()}\n"
        if all(files.read(each).startswith(origin) for each in (self.own, self.trusted)):
            return False
        with privileged():
            key, own, *authorities = membership.issue(key_file, "database", self._node, *hosts).split(_BEGIN)
        durable.write_atomically(self.trusted, _BEGIN.join((origin, *authorities)).encode())
        durable.write_atomically(self.own, _BEGIN.join((origin + key, own)).encode())
        return True

    def keep(self, load: Callable[[], object]) -> None:
        """Renew the files of a running server. If it does not load them, the next call tries all again."""
        if self.renew():
            try:
                load()
            except Exception:
                self.trusted.unlink()
                raise


def tell(cluster: Cluster, view: View, resource: str, shown: str) -> None:
    """Tell the others how to verify this node's server."""
    cluster.set(view, _ATTRIBUTE.format(resource), shown, private=True)


def told(view: View, resource: str) -> dict[str, str]:
    """Return how to verify the server of each node. If its keeper is silent, the cluster is its issuer."""
    return {node: view.values.get(node, {}).get(_ATTRIBUTE.format(resource)) or OF_CLUSTER for node in view.nodes}
