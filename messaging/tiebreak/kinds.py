"""Loads the tie-breaker that a configuration asks for. Each kind is loaded only where it is used: TLS alone takes 3
MiB.
"""

import importlib
import sys
from collections.abc import Callable

from messaging.config import MessagingConfig, TieBreakerType
from messaging.tiebreak import Surroundings, TieBreaker
from messaging.types import Member


def make(
    config: MessagingConfig,
    me: Member,
    surroundings: Callable[[frozenset[int]], Surroundings],
    on_evicted: Callable[[str], None],
) -> TieBreaker | None:
    """Return the tie-breaker; None without one. Raise SetupError if it cannot be used at all."""
    match config.quorum.tie_breaker.kind:
        case TieBreakerType.PING:
            from messaging.tiebreak.ping import PingTieBreaker

            return PingTieBreaker(config.quorum.tie_breaker)
        case TieBreakerType.QDISK:
            from messaging.tiebreak.qdisk import QuorumDisk

            return QuorumDisk(config, me, lambda: surroundings(frozenset()), on_evicted)
        case TieBreakerType.ARBITER:
            allow_tls()
            from messaging.tiebreak.arbiter import NetworkArbiter

            return NetworkArbiter(config, me, surroundings)
    return None


def allow_tls() -> None:
    """Let a daemon use TLS that has started without an arbiter, and so has hidden the module `ssl` from asyncio."""
    if "ssl" in sys.modules and not sys.modules["ssl"]:
        del sys.modules["ssl"]
        # This part of asyncio looks for `ssl` only when it is loaded. None of its objects can exist yet.
        importlib.reload(importlib.import_module("asyncio.sslproto"))
