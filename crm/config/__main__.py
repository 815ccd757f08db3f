"""Check, resolve or change a `vigil.toml` on the command line.

    python -m crm.config check FILE
    python -m crm.config resolve FILE --output OUT
    python -m crm.config edit FILE --output OUT CHANGE...
    python -m crm.config adopt FILE --output OUT GIVEN
    python -m crm.config table FILE --output OUT TABLE JSON

`edit`, `adopt` and `table` keep everything else in the file as it is written.
"""

import argparse
import json
import sys
from collections.abc import Sequence
from pathlib import Path

from agents.common.linux import durable
from agents.common.process.output import accept_every_character
from crm.config import Config, ConfigError, load, loads
from crm.config.adopt import adopt
from crm.config.edit import edit, parse_change
from crm.config.hosts import look_up
from crm.config.tables import TIE_BREAKER, TIMERS, WATCHDOG, with_table


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command. If the file is invalid, print all problems and return 78 (EX_CONFIG).

    `edit` prints the resulting nodes as JSON.
    """
    parser = argparse.ArgumentParser(prog="python -m crm.config", description="Check or resolve a vigil.toml")
    commands = parser.add_subparsers(dest="command", required=True)
    check = commands.add_parser("check", help="say what is wrong with a file")
    resolve = commands.add_parser("resolve", help="write the resolved form that the daemons read")
    change = commands.add_parser("edit", help="add, remove or rename a node, keeping everything else as it is written")
    take = commands.add_parser("adopt", help="take the timers, links and addresses of another node's file")
    table = commands.add_parser("table", help="set the watchdog, the tie-breaker or the deadtime")
    for command in (check, resolve, change, take, table):
        command.add_argument("file", type=Path)
    for command in (resolve, change, take, table):
        command.add_argument("--output", type=Path, required=True)
    change.add_argument("change", nargs="+", help="add NAME ID VOTES ADDRESS..., remove NAME, or rename OLD NEW")
    take.add_argument("given", type=Path, help="the other node's file")
    table.add_argument("table", choices=(WATCHDOG, TIE_BREAKER, TIMERS))
    table.add_argument("values", type=json.loads, help="its keys, as a JSON object")
    given = parser.parse_args(arguments)
    try:
        if given.command == "edit":
            return _edit(given.file, given.output, given.change)
        if given.command == "adopt":
            return _adopt(given.file, given.output, given.given)
        config = load(given.file)
        if given.command == "table":
            text = given.file.read_text(encoding="utf-8-sig")
            _write(given.file, given.output, with_table(text, given.table, given.values, str(given.file)))
        if given.command == "resolve":
            given.output.parent.mkdir(parents=True, exist_ok=True)
            fresh = given.output.with_name(f".{given.output.name}.new")
            fresh.write_text(config.to_resolved_json(given.file.absolute(), look_up(config)), encoding="utf-8")
            fresh.replace(given.output)
    except ConfigError as error:
        sys.stderr.write(f"{error}\n")
        return 78
    except OSError as error:
        sys.stderr.write(f"{given.output}: cannot be written: {error.strerror}\n")
        return 78
    sys.stdout.write(f"{given.file}: cluster {config.cluster_name}, node {config.node.name}: good\n")
    return 0


def _edit(file: Path, output: Path, words: Sequence[str]) -> int:
    """Write the changed text to the output file, with the permissions of the original file.

    Print the resulting nodes as JSON.
    """
    try:
        change = parse_change(words)
    except ValueError as error:
        sys.stderr.write(f"{error}\n")
        return 2
    load(file)
    text = edit(file.read_text(encoding="utf-8-sig"), change, str(file))
    config = loads(text, str(file))
    _write(file, output, text)
    document = config.to_document()
    sys.stdout.write(json.dumps({"nodes": document["nodes"], "expected_votes": config.quorum.expected_votes}) + "\n")
    return 0


def _adopt(file: Path, output: Path, given: Path) -> int:
    """Write the file with the other file's timers, links and nodes. Print these as JSON."""
    load(file)
    text = adopt(file.read_text(encoding="utf-8-sig"), given.read_text(encoding="utf-8-sig"), str(file))
    _write(file, output, text)
    sys.stdout.write(json.dumps(_shared(loads(text, str(file)))) + "\n")
    return 0


def _shared(config: Config) -> dict[str, object]:
    document = config.to_document()
    return {name: document[name] for name in ("timers", "links", "nodes")}


def _write(file: Path, output: Path, text: str) -> None:
    """Write a file with the permissions of another one, and return when it is on the disk."""
    durable.write_in_place(output, text.encode("utf-8"), mode=file.stat().st_mode & 0o777)


if __name__ == "__main__":
    accept_every_character()
    sys.exit(main())
