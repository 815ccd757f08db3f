"""`python -m messaging --config RUN_DIR/resolved.json`: the messaging daemon of one node.

Exit codes: 0 after a normal stop, 1 after an internal error or a failed disk write, 78 (EX_CONFIG) if the daemon cannot
run with this setup. The last line on standard error (or in the log file) has the reason.
"""

import logging
import sys
from pathlib import Path

from agents.common.process import imports, logs, realtime
from agents.common.process.config_option import RESOLVED, config_option
from agents.common.process.dataclass_cache import kept
from messaging.errors import SetupError

with kept("messaging-settings"):
    from messaging.config import MessagingConfig, TieBreakerType, load_resolved

EX_CONFIG = 78


def main() -> int:
    config = config_option(None, "python -m messaging", "Messaging daemon of one Vigil node", RESOLVED)
    try:
        return _run(load_resolved(Path(config)))
    except SetupError as error:
        print(f"vigil messaging: {error}", file=sys.stderr)  # noqa: T201 (the supervisor shows it)
        return EX_CONFIG


def _run(config: MessagingConfig) -> int:
    # The streams have an authentication of their own; without this, asyncio loads OpenSSL for nothing (3 MiB).
    if "ssl" not in sys.modules and config.quorum.tie_breaker.kind is not TieBreakerType.ARBITER:
        sys.modules["ssl"] = None  # type: ignore[assignment]
    import asyncio

    _start_log(config)
    if config.corosync:
        with kept("messaging-corosync"):
            from messaging.corosync import daemon as on_corosync

        imports.load_all()
        return asyncio.run(on_corosync.Daemon(config).run())
    # Before the rest is loaded: on a busy machine, a daemon that was killed must be back before its node counts as
    # dead.
    for missing in realtime.harden():
        logging.getLogger("messaging").info(missing)
    with kept("messaging"):
        from messaging.daemon.main import Daemon

    imports.load_all()
    return asyncio.run(Daemon(config).run())


def _start_log(config: MessagingConfig) -> None:

    try:
        logs.start("messaging", config.log_file, config.log_level, realtime=not config.corosync)
    except OSError as error:
        raise SetupError(f"cannot write the log file {config.log_file}: {error.strerror}") from None


if __name__ == "__main__":
    sys.exit(main())
