"""`python -m crm.daemon --config RUN_DIR/resolved.json`: the crm daemon of one node.

The order of this file matters: the policy worker is forked as soon as what both share is loaded (the interpreter, lxml
and `scheduler.worker.SHARED`), and before the modules that only crm needs. Exit status: 0 after leaving the cluster, 1
after an internal error, 78 (EX_CONFIG) when the configuration or a folder cannot be used.
"""

import contextlib
import gc
import logging
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from lxml import etree

from agents.common.linux.syscalls import release_free_memory
from agents.common.process import cpu_weight, imports
from agents.common.process.config_option import RESOLVED, config_option
from agents.common.process.dataclass_cache import kept
from crm.daemon.scheduler import worker

if TYPE_CHECKING:
    from crm.daemon.base.settings import DaemonSettings
    from crm.daemon.node.assembly import Node

EX_CONFIG = 78
_GC_THRESHOLD = 50_000
_BURSTS = frozenset(("cib_changed", "cib_taken", "transition_end"))
"""Events after which a large cluster has much free memory."""


def main(argv: list[str] | None = None) -> int:
    config = config_option(argv, "python -m crm.daemon", "crm daemon of one Vigil node", RESOLVED)
    gc.set_threshold(_GC_THRESHOLD, 20, 20)
    etree.fromstring(b"<cib/>")  # libxml2 creates its tables on first use; both processes share them
    pid, channel = worker.fork()

    with kept("crm-settings"):
        from crm.daemon.base.settings import SettingsError, load

    try:
        settings = load(Path(config))
        _start_log(settings)
        _prepare(settings)
    except SettingsError as error:
        sys.stderr.write(f"vigil crm: {error}\n")
        return EX_CONFIG

    import asyncio
    import signal
    from concurrent.futures import ThreadPoolExecutor

    with kept("crm"):
        from agents.common.process.clock import shared_ticks
        from agents.common.process.heap import Heap
        from crm.daemon.base import clock
        from crm.daemon.base.forkserver import serve as serve_commands
        from crm.daemon.base.progress import watch_pulses
        from crm.daemon.methods import register
        from crm.daemon.node.assembly import Node
        from crm.daemon.observers.assembly import Observers
        from crm.daemon.scheduler.client import PolicyClient

    imports.load_all()
    clock.ticks = shared_ticks()

    async def serve() -> int:
        loop = asyncio.get_running_loop()
        loop.set_default_executor(ThreadPoolExecutor(initializer=cpu_weight.pass_on))  # Changes wait for their writes.
        policy = PolicyClient(lambda number, graph, error: node.on_decided(number, graph, error), pid, channel)
        node = Node(settings, policy)
        loop.set_exception_handler(lambda _, context: _on_loop_error(node, context))
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, node.on_stop_signal)
        loop.add_signal_handler(signal.SIGHUP, lambda: None)  # not SIG_IGN, which the agents would inherit
        register(node)
        heap = Heap(collects=True)
        node.journal.listeners.append(lambda record: heap.worked() if record["event"] in _BURSTS else None)
        commands = asyncio.create_task(serve_commands(settings.run_dir, node.on_helper_replaced))
        pulses = asyncio.create_task(watch_pulses(settings.run_dir, node.on_helper_replaced))
        releases = asyncio.create_task(node.releases.remember())
        facts = asyncio.create_task(node.member_facts.watch())
        observers = Observers(node)
        await observers.start()
        gc.collect()
        gc.freeze()
        release_free_memory()
        try:
            return await node.run()
        finally:
            commands.cancel()
            pulses.cancel()
            releases.cancel()
            facts.cancel()
            await observers.close()

    return asyncio.run(serve())


def _on_loop_error(node: Node, context: dict[str, object]) -> None:
    """End the process after an error in one of our callbacks.

    Only log what the loop merely reports, such as a broken pipe.
    """
    error = context.get("exception")
    if isinstance(error, Exception) and not isinstance(error, OSError):
        node.broken(error)
    logging.getLogger("vigil").warning("%s: %r", context.get("message"), error)


def _start_log(settings: DaemonSettings) -> None:
    from agents.common.process import logs
    from crm.daemon.base.settings import SettingsError

    try:
        logs.start("crm", settings.log_file, settings.log_level)
    except OSError as error:
        raise SettingsError(f"cannot write the log file {settings.log_file}: {error.strerror}") from None


def _prepare(settings: DaemonSettings) -> None:
    """Create the folders that this daemon writes to, and set the process name that `ps` shows."""
    from crm.daemon.base.settings import SettingsError

    for folder in (settings.run_dir, settings.state_dir):
        try:
            folder.mkdir(parents=True, exist_ok=True)
        except OSError as error:
            raise SettingsError(f"cannot use the folder {folder}: {error.strerror}") from None
        if not os.access(folder, os.W_OK | os.X_OK):
            raise SettingsError(f"cannot use the folder {folder}: no permission to write")
    with contextlib.suppress(OSError):
        import ctypes

        ctypes.CDLL(None).prctl(15, b"vigil-crm", 0, 0, 0)


if __name__ == "__main__":
    sys.exit(main())
