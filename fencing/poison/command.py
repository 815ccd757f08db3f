"""`vigil-sbd`: creates disks for poison pills, shows them, sends messages, and watches a node.

    vigil-sbd -d DISK create                 once, on one node; -1 WATCHDOG and -4 MSGWAIT set the time-outs (seconds)
    vigil-sbd -d DISK list | dump
    vigil-sbd -d DISK message NODE test      shows whether the node has read it; also reset, off, crashdump, exit, clear
    vigil-sbd watch                          started by the service manager on each node, before the cluster

Options and output are those of the `sbd` command where both have them. `-d` is given up to three times; without it,
SBD_DEVICE of /etc/default/sbd counts.
"""

import argparse
import logging
import os
import sys
from collections.abc import Sequence
from typing import Final

from agents.common.process import imports
from agents.common.process.log_limit import limit_log
from agents.common.process.output import accept_every_character
from fencing.poison import pill, settings, times, watcher
from fencing.poison.disk import Disk, DiskError, create
from fencing.poison.layout import FormatError, Message
from messaging.errors import SetupError

EX_CONFIG: Final = 78
WRITE_S: Final = 10.0
"""Time for the disks to store a message."""
DEFAULT_WATCHDOG: Final = "/dev/watchdog"


def main(argv: Sequence[str] | None = None) -> int:
    """Run the command and return its exit code.

    It is 0 for success, 1 for a failure, and 78 if the watcher cannot run with this configuration.
    """
    accept_every_character()
    arguments = _parser().parse_args(argv)
    known = settings.read()
    disks = tuple(arguments.device) or settings.disks(known.get("SBD_DEVICE", ""))
    try:
        if not disks:
            raise DiskError("no disk is named: give it with -d, or as SBD_DEVICE in /etc/default/sbd")
        match arguments.command:
            case "create":
                _create(disks, arguments)
            case "list":
                _list(disks)
            case "dump":
                _dump(disks)
            case "allocate":
                for path in disks:
                    with Disk(path) as disk:
                        _say(f"{path}: {arguments.node} has slot {disk.allocate(arguments.node)}")
            case "message":
                return _message(disks, arguments)
            case "watch":
                return _watch(disks, known, arguments)
    except SetupError as error:
        sys.stderr.write(f"vigil-sbd: {error}\n")
        return EX_CONFIG
    except (DiskError, FormatError, pill.PillError) as error:
        sys.stderr.write(f"vigil-sbd: {error}\n")
        return 1
    return 0


def _create(disks: Sequence[str], arguments: argparse.Namespace) -> None:
    wanted = times.derive(arguments.watchdog_s, arguments.msgwait_s, arguments.loop_s, arguments.allocate_s)
    for path in disks:
        with create(path, wanted, force=arguments.force) as disk:
            where = " behind the quorum disk" if disk.offset else ""
            _say(f"{path} can carry poison pills{where}: {disk.header.slots} slots, UUID {disk.header.identity}")
    _say(
        f"watchdog {wanted.watchdog_s} s, msgwait {wanted.msgwait_s} s: "
        f"the cluster's fencing-timeout must be at least {wanted.needed_s} s"
    )


def _list(disks: Sequence[str]) -> None:
    for path in disks:
        with Disk(path) as disk:
            for entry in disk.entries():
                _say(f"{entry.index}\t{entry.slot.name}\t{entry.mail.message.name.lower()}\t{entry.mail.sender}")


def _dump(disks: Sequence[str]) -> None:
    for path in disks:
        with Disk(path) as disk:
            header = disk.header
        found = {
            "Header version": f"{header.version}.{header.minor}",
            "UUID": header.identity,
            "Number of slots": header.slots,
            "Sector size": header.sector,
            "Timeout (watchdog)": header.times.watchdog_s,
            "Timeout (allocate)": header.times.allocate_s,
            "Timeout (loop)": header.times.loop_s,
            "Timeout (msgwait)": header.times.msgwait_s,
        }
        _say(f"==Dumping header on disk {path}")
        for name, value in found.items():
            _say(f"{name:<19}: {value}")
        for line in times.problems(header.times):
            sys.stderr.write(f"vigil-sbd: {path}: {line}\n")


def _message(disks: Sequence[str], arguments: argparse.Namespace) -> int:
    message = Message[arguments.message.upper()]
    if message in (Message.CLEAR, Message.TEST) and not arguments.force:
        _refuse_to_overwrite(disks, arguments.node)
    sent = pill.send(disks, arguments.node, message, os.uname().nodename, WRITE_S)
    if message is not Message.TEST:
        return 0
    patience_s = 3 * max(each.times.loop_s for each in sent) + 1
    if pill.answered(sent, patience_s):
        _say(f"{arguments.node} has read it")
        return 0
    sys.stderr.write(
        f"vigil-sbd: {arguments.node} has not read the message within {patience_s} s: "
        f"does vigil-sbd watch run there? (SBD's own daemon does not answer, "
        "it writes a line into its log)\n"
    )
    return 1


def _refuse_to_overwrite(disks: Sequence[str], node: str) -> None:
    for path in disks:
        with Disk(path) as disk:
            entry = disk.find(node)
        if entry is not None and entry.mail.message.deadly:
            raise DiskError(
                f"{entry.mail.sender} has sent {entry.mail.message.name.lower()} to {node}, "
                f"and it has not started since: --force overwrites "
                "that, and the node may then live on while a cluster with SBD's own daemon takes it for dead"
            )


def _watch(disks: tuple[str, ...], known: dict[str, str], arguments: argparse.Namespace) -> int:
    logging.basicConfig(level=logging.INFO, format="%(message)s", stream=sys.stderr)
    limit_log()
    imports.load_all()
    return watcher.run(
        watcher.Settings(
            node=arguments.name or settings.node_name(),
            disks=disks,
            watchdog=arguments.watchdog or known.get("SBD_WATCHDOG_DEV") or DEFAULT_WATCHDOG,
            wait_s=arguments.wait_s,
            only_clean=known.get("SBD_STARTMODE", "always") == "clean" or arguments.only_clean,
        )
    )


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser("vigil-sbd", description="Fencing by poison pills on shared disks (SBD's format).")
    parser.add_argument("-d", dest="device", action="append", default=[], metavar="DISK", help="up to three")
    parser.add_argument("-1", dest="watchdog_s", type=int, metavar="N", help="create: watchdog time-out, seconds")
    parser.add_argument(
        "-2", dest="allocate_s", type=int, metavar="N", help="create: time to see who else takes a slot, seconds"
    )
    parser.add_argument("-3", dest="loop_s", type=int, metavar="N", help="create: time between two looks, seconds")
    parser.add_argument("-4", dest="msgwait_s", type=int, metavar="N", help="create: twice the watchdog's unless given")
    parser.add_argument(
        "-n", dest="name", default="", metavar="NODE", help="watch: this node's name, unless that of vigil.toml"
    )
    parser.add_argument("-w", dest="watchdog", default="", metavar="DEVICE", help=f"watch: unless {DEFAULT_WATCHDOG}")
    parser.add_argument(
        "-s", dest="wait_s", type=float, default=120.0, metavar="N", help="watch: seconds for disks to appear"
    )
    parser.add_argument(
        "--only-clean", action="store_true", help="watch: do not start on a node that a message has killed"
    )
    commands = parser.add_subparsers(dest="command", required=True, metavar="COMMAND")
    force = {"action": "store_true", "help": "overwrite what is there"}
    commands.add_parser("create", help="make disks for poison pills").add_argument("--force", **force)  # type: ignore[arg-type]
    commands.add_parser("list", help="slots, and the messages in them")
    commands.add_parser("dump", help="time-outs and the rest of the header")
    commands.add_parser("allocate", help="give a node its slot").add_argument("node")
    message = commands.add_parser("message", help="write a message to a node")
    message.add_argument("node")
    message.add_argument("message", choices=[each.name.lower() for each in Message if each is not Message.UNKNOWN])
    message.add_argument("--force", **force)  # type: ignore[arg-type]
    commands.add_parser("watch", help="feed this node's watchdog, and obey")
    return parser


def _say(text: str) -> None:
    sys.stdout.write(f"{text}\n")


if __name__ == "__main__":
    sys.exit(main())
