"""Computes digests of operations. A digest that differs from the history shows that the definition has changed.

Theory of operation. Each history entry carries digests of the parameters that its operation was run with. `compare`
computes the digests that the same operation would have now, and returns the consequence: nothing, a restart, a reload,
or a recurring action that must be scheduled anew. The computed digests are cached by (node, resource, operation,
interval). So the first history entry that is compared decides which parameters the restart and secure digests cover.

Spec: Changed definitions; Unfencing digests.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from crm.cib.digest import TIMEOUT, digested_parameters, is_digest_of, only, operation_digest, without
from crm.cib.xml import ORIGIN
from crm.policy.model import ClusterState, HistoryEntry, Node, Primitive
from crm.policy.values import compare_versions

_PRIVATE_OF_DEVICES: Final = frozenset(("passwd", "password", "user"))
_FENCING_ONLY: Final = frozenset(("provides", "stonith-timeout"))
_NO_DIGEST: Final = "expired"  # equals no digest


class Change(StrEnum):
    """The difference between an operation as it was executed and as it is configured (spec: Checking definitions)."""

    NONE = "none"
    UNKNOWN = "unknown"  # the entry has no digest: it counts as changed
    PRIVATE = "private"  # only parameters that are not to be shown differ: not a change
    RESTART = "restart"
    OTHER = "other"  # the main digest differs, the restart digest does not (or there is none)


@dataclass(slots=True, frozen=True, eq=False)
class Digest:
    """The digest of some parameters, as Vigil writes it."""

    text: str
    parameters: Mapping[str, str]

    def matches(self, recorded: str | None, *, by_vigil: bool) -> bool:
        """Return whether a recorded digest is of the same parameters."""
        if recorded is None:
            return False
        return recorded == self.text or is_digest_of(recorded, self.parameters, by_vigil=by_vigil)


@dataclass(slots=True, eq=False)
class Digests:
    """The digests of one operation on one node with the present configuration. None: not computed, or nothing to
    compare.
    """

    main: Digest
    restart: Digest | None
    secure: Digest | None
    has_extra: bool  # the operation has parameters of its own


def was_unfenced_with(recorded: str | None, device: Primitive, digest: Digest) -> bool:
    """Return whether `#digests-all` or `#digests-secure` of a node has this digest of a device.

    The attribute does not say which program has written it.
    """
    items = (item.rpartition(":") for item in (recorded or "").split(","))
    return any(name == f"{device.id}:{device.type}" and digest.matches(text, by_vigil=False) for name, _, text in items)


def connection_address(rsc: Primitive, parameters: dict[str, str], host: Node | None) -> dict[str, str]:
    """Return the parameters of a resource. In a bundle connection, `host` replaces the address `#uname`."""
    if host is not None and rsc.is_connection and parameters.get("addr") == "#uname":
        return {**parameters, "addr": host.name}
    return parameters


class DigestStore:
    """The digests of one scheduling run.

    `masked`: private values may be hidden in this CIB. A difference in them alone then does not count.
    """

    def __init__(self, state: ClusterState, masked: bool = True) -> None:
        self.state = state
        self.masked = masked
        self._known: dict[tuple[Node | None, str, str, int, Node | None], Digests] = {}
        self._digest_of: dict[tuple[tuple[str, str], ...], Digest] = {}

    def of(
        self,
        rsc: Primitive,
        node: Node | None,
        operation: str,
        interval_ms: int,
        entry: HistoryEntry | None = None,
        host: Node | None = None,
    ) -> Digests:
        """Return the current digests.

        `host`: the node whose name replaces `#uname` in a bundle connection's address.
        """
        key = (node, rsc.id, operation, interval_ms, host)  # A DC that assigns again may choose another host.
        known = self._known.get(key)
        if known is None:
            known = self._known[key] = self._compute(rsc, node, operation, interval_ms, entry, host)
        return known

    def _compute(
        self,
        rsc: Primitive,
        node: Node | None,
        operation: str,
        interval_ms: int,
        entry: HistoryEntry | None,
        host: Node | None,
    ) -> Digests:
        operations = self.state.operations
        op, meta = operations.meta(rsc, operation, interval_ms)
        own = connection_address(rsc, operations.parameters(rsc, node), host)
        extra = operations.extra(op, node)
        timeout = {TIMEOUT: meta["timeout"]} if interval_ms and "timeout" in meta else {}
        values = self._digested({**own, **extra, **timeout}, interval_ms)  # The graph has the same precedence.
        restart = secure = None
        xml = entry.xml if entry is not None else None
        if entry is not None and xml is not None and self._restart_digest_of(entry) is not None:
            names = xml.get("op-force-restart")
            restart = self._digest(values if names is None else only(values, names.split()))
        if xml is None:
            secure = self._secure(rsc, values, own, _PRIVATE_OF_DEVICES, None)
        elif xml.get("op-secure-digest") is not None:
            hidden = frozenset((xml.get("op-secure-params") or "").split())
            secure = self._secure(rsc, values, own, hidden, xml.get("crm_feature_set"))
        return Digests(self._digest(values), restart, secure, bool(extra))

    def _secure(
        self,
        rsc: Primitive,
        values: dict[str, str],
        own: dict[str, str],
        hidden: Collection[str],
        feature_set: str | None,
    ) -> Digest:
        """Return the digest without secret parameters.

        Before feature set 3.16.0 it has only the resource's own parameters (spec: Restart and secure digests).
        """
        feature_set = feature_set or self.state.cib.get("crm_feature_set") or ""
        if compare_versions(feature_set, "3.16.0") < 0:
            values = self._digested(own, 0)
            if rsc.standard.lower() == "stonith":
                values = {
                    name: value
                    for name, value in values.items()
                    if name not in _FENCING_ONLY and not name.startswith("pcmk_")
                }
        return self._digest(without(values, hidden))

    def _digested(self, parameters: Mapping[str, str], interval_ms: int) -> dict[str, str]:
        # An unmasked CIB is the cluster's own, so our executor has written its histories.
        return digested_parameters(parameters, interval_ms, tracing=self.masked)

    def _digest(self, values: dict[str, str]) -> Digest:
        key = tuple(sorted(values.items()))
        known = self._digest_of.get(key)
        if known is None:
            known = self._digest_of[key] = Digest(operation_digest(values), values)
        return known

    def _restart_digest_of(self, entry: HistoryEntry) -> str | None:
        """Return the recorded restart digest.

        For an expired failure, return a text that no digest equals (spec: Expired entries).
        """
        return _NO_DIGEST if entry in self.state.expired_recurring else entry.xml.get("op-restart-digest")

    def compare(self, rsc: Primitive, node: Node, entry: HistoryEntry, host: Node | None = None) -> Change:
        """Return how the present definition of an operation differs from the one that was run."""
        now = self.of(rsc, node, entry.operation, entry.interval_ms, entry, host)
        stored = entry.xml.get("op-digest")
        stored_restart = self._restart_digest_of(entry)
        by_vigil = entry.xml.get("crm-debug-origin") == ORIGIN
        if now.restart and stored_restart is not None and not now.restart.matches(stored_restart, by_vigil=by_vigil):
            change = Change.RESTART
        elif stored is None:
            change = Change.UNKNOWN
        elif not now.main.matches(stored, by_vigil=by_vigil):
            change = Change.RESTART if not entry.interval_ms and now.has_extra else Change.OTHER
        else:
            return Change.NONE
        if self.masked and now.secure and now.secure.matches(entry.xml.get("op-secure-digest"), by_vigil=by_vigil):
            return Change.PRIVATE
        return change
