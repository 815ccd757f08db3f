"""`crm_simulate`: shows what the cluster would do, now or after events that the user invents.

The input is a CIB from a file, standard input or the live cluster. This module only reads options and combines the
texts. `crm.policy.inject` changes the CIB, the policy engine schedules it, and `crm.policy.simulate` simulates the
execution. Slow imports wait until the options are checked.
"""

import argparse
import contextlib
import gc
import io
import os
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NoReturn

lazy from lxml import etree
lazy from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api import shadows
from crm.shell.tools import exits, versions
from crm.shell.tools.cluster import connect, standard_input
from crm.shell.tools.command import Failure
lazy from crm.admin.verbs.overview.text import View, report
lazy from crm.cib import xml
lazy from crm.policy import inject
lazy from crm.policy.inject import OperationSpec
lazy from crm.policy.render import simulation
lazy from crm.policy.render.dot import dot_text
lazy from crm.policy.schedule import Transition, schedule
lazy from crm.policy.simulate import execute
lazy from crm.policy.state import effective_now, unpack
lazy from crm.policy.values import parse_boolean
lazy from crm.shell.tools.simulate_xml import Answer

EX_OK, EX_USAGE, EX_DATAERR, EX_NOINPUT, EX_UNAVAILABLE, EX_SOFTWARE = 0, 64, 65, 66, 69, 70

LARGE = 10_000  # resources times nodes; from this size on, a run takes seconds

_OPSPEC = """\
Operation Specification:
  The OPSPEC in any command line option is of the form ${resource}_${task}_${interval_in_ms}@${node}=${rc}
  (memcached_monitor_20000@bart.example.com=7, for example).

Examples:
  Pretend a recurring monitor found memcached stopped on node fred.example.com and, during recovery, that its stop failed:
    crm_simulate -LS --op-inject memcached:0_monitor_20000@bart.example.com=7 \\
      --op-fail memcached:0_stop_0@fred.example.com=1 --save-output /tmp/memcached-test.xml
  Now see what the reaction to the stop failure would be:
    crm_simulate -S --xml-file /tmp/memcached-test.xml
"""  # noqa: E501


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        """Print one line and end with the exit status of Pacemaker's commands."""
        self.exit(EX_USAGE, f"{self.prog}: {message} (see {self.prog} --help)\n")


def main(argv: list[str] | None = None) -> int:
    parser = _parser()
    options = parser.parse_args(argv)
    if options.repeat < 1:
        parser.error(f"argument -N/--repeat: expected a number of at least 1, got {options.repeat}")
    if options.in_place and (options.xml_pipe or (not options.live_check and options.xml_file in (None, "-"))):
        parser.error("argument -X/--in-place: which file? It needs -x/--xml-file FILE")
    try:
        if options.profile is not None:
            return _profile(Path(options.profile), options.repeat)
        collects = gc.isenabled()
        # all objects live until the end, so the garbage collector would search a large cluster's objects in vain
        gc.disable()
        try:
            with _printing_to(options.output_to):
                if options.output_as == "xml":
                    return _run_for_programs(options, sys.argv[1:] if argv is None else argv)
                return _run(options)
        finally:
            if collects:
                gc.enable()
    except Failure as failure:
        print(f"crm_simulate: {failure}", file=sys.stderr)
        return failure.code
    except ApiError as error:
        print(f"crm_simulate: {error}", file=sys.stderr)
        return exits.of_error(error.code)
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return EX_OK


@contextlib.contextmanager
def _printing_to(path: str) -> Iterator[None]:
    with contextlib.redirect_stdout(io.StringIO()) as text:
        yield
    _save(path, text.getvalue().encode(errors="backslashreplace"))


def _parser() -> argparse.ArgumentParser:
    parser = _Parser(
        prog="crm_simulate",
        description="crm_simulate - simulate a cluster's response to events",
        epilog=_OPSPEC,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument_group("Operations").add_argument
    add("-R", "--run", action="store_true", help="show what actions the cluster will take in response to the input")
    add(
        "-S",
        "--simulate",
        action="store_true",
        help="like --run, but also take them in simulation; show the new status",
    )
    add(
        "-X",
        "--in-place",
        action="store_true",
        help="like --simulate, but also store the results in the file or shadow",
    )
    add("-s", "--show-scores", action="store_true", help="show allocation scores")
    add("-U", "--show-utilization", action="store_true", help="show utilization information")
    add("-P", "--profile", metavar="DIR", help="time the scheduling of every XML file in a directory")
    add("-N", "--repeat", type=int, default=1, metavar="N", help="with --profile, repeat each N times")
    events = parser.add_argument_group("Synthetic Cluster Events")
    add = events.add_argument

    def many(*names: str, metavar: str, help: str) -> None:
        events.add_argument(*names, metavar=metavar, help=help, action="append", default=[])

    many("-u", "--node-up", metavar="NODE", help="simulate bringing a node online")
    many("-d", "--node-down", metavar="NODE", help="simulate taking a node offline")
    many("-f", "--node-fail", metavar="NODE", help="simulate a node failing")
    many("-i", "--op-inject", metavar="OPSPEC", help="generate a failure for the cluster to react to")
    many(
        "-F",
        "--op-fail",
        metavar="OPSPEC",
        help="if this task occurs in the simulation, it fails with that code",
    )
    add("-t", "--set-datetime", metavar="DATETIME", help="set date and time (ISO 8601)")
    add("-q", "--quorum", metavar="QUORUM", help="'1' (or 'true'): the cluster has quorum")
    add("-w", "--watchdog", metavar="DEVICE", help="'1' (or 'true'): the cluster has an active watchdog device")
    many("-g", "--ticket-grant", metavar="TICKET", help="simulate granting a ticket")
    many("-r", "--ticket-revoke", metavar="TICKET", help="simulate revoking a ticket")
    many("-b", "--ticket-standby", metavar="TICKET", help="simulate making a ticket standby")
    many("-e", "--ticket-activate", metavar="TICKET", help="simulate activating a ticket")
    add = parser.add_argument_group("Artifact Options").add_argument
    add("-I", "--save-input", metavar="FILE", help="save the input configuration")
    add("-O", "--save-output", metavar="FILE", help="save the output configuration")
    add("-G", "--save-graph", metavar="FILE", help="save the transition graph (XML)")
    add("-D", "--save-dotfile", metavar="FILE", help="save the transition graph (DOT)")
    add(
        "-a", "--all-actions", action="store_true", help="draw all possible actions, even if not part of the transition"
    )
    add = parser.add_argument_group("Data Source").add_argument
    add("-L", "--live-check", action="store_true", help="use the running cluster's CIB")
    add("-x", "--xml-file", metavar="FILE", help="read the CIB from a file ('-': standard input)")
    add("-p", "--xml-pipe", action="store_true", help="read the CIB from standard input")
    add = parser.add_argument_group("Application Options").add_argument
    add("-V", "--verbose", action="count", default=0, help="show more; may be given several times")
    add("-Q", "--quiet", action="store_true", help="show only what is essential")
    add("--output-as", choices=["text", "xml"], default="text", help="text (the default) or xml")
    add("--output-to", metavar="DEST", default="-", help="the file for the output ('-': standard output)")
    add("-$", "--version", action="version", version=versions.text("crm_simulate"))
    add("--help-all", action="help", help=argparse.SUPPRESS)
    add("--text-fancy", action="store_true", help="accepted: there is one form of text")
    add("-j", "--pending", action="store_true", help=argparse.SUPPRESS)
    add("-A", "--show-attrs", action="store_true", help="show node attributes")
    add("-c", "--show-failcounts", action="store_true", help="show fail counts")
    parser.add_argument("more", nargs="*", help=argparse.SUPPRESS)
    return parser


# --- input ------------------------------------------------------------------------------------------------------------


def _read_cib(options: argparse.Namespace) -> _Element:
    source = None if options.live_check else options.xml_file
    try:
        if options.xml_pipe or source == "-":
            return xml.parse(standard_input(), comments=False)
        if source is None:
            return xml.parse(_live_cib(), comments=False)
        return xml.parse(xml.read(Path(source)), comments=False)
    except EOFError:
        raise Failure(f"Could not read '{source}': it ends too early, or is too large", EX_DATAERR) from None
    except OSError as error:
        raise Failure(f"Could not read '{source}': {error.strerror or error}", EX_NOINPUT) from None
    except ValueError as error:
        raise Failure(f"Could not parse the CIB: {error}", EX_DATAERR) from None


def _live_cib() -> bytes:
    """Return the running cluster's CIB, or the file or shadow that the environment names."""
    try:
        with contextlib.closing(connect()) as cluster:
            answer = cluster.call("cib.query")
    except ApiError as error:
        if error.code not in (errors.UNAVAILABLE, errors.TIMEOUT):
            raise
        raise Failure(f"Could not connect to the cluster: {error}", EX_UNAVAILABLE) from None
    return str(answer["xml"]).encode()


def _inject(cib: _Element, options: argparse.Namespace, now: int) -> list[str]:
    """Apply the synthetic events in Pacemaker's order. Return the lines that report them."""
    lines: list[str] = []
    try:
        for name, text in (("-q/--quorum", options.quorum), ("-w/--watchdog", options.watchdog)):
            if text is not None and parse_boolean(text) is None:
                raise Failure(f"argument {name}: '{text}' is neither true nor false", EX_USAGE)
        if options.quorum is not None:
            lines.append(inject.quorum(cib, options.quorum))
        if options.watchdog is not None:
            lines.append(inject.watchdog(cib, options.watchdog))
        lines += [inject.node_up(cib, node) for node in options.node_up]
        lines += [inject.node_down(cib, node) for node in options.node_down]
        lines += [inject.node_fail(cib, node) for node in options.node_fail]
        for tickets, attribute, value in (
            (options.ticket_grant, "granted", "true"),
            (options.ticket_revoke, "granted", "false"),
            (options.ticket_standby, "standby", "true"),
            (options.ticket_activate, "standby", "false"),
        ):
            lines += [inject.ticket(cib, ticket, attribute, value) for ticket in tickets]
        for text in options.op_inject:
            lines += inject.operation(cib, text, inject.parse_spec(text), now)
    except inject.InjectionError as error:
        raise Failure(str(error), EX_USAGE) from None
    return lines


def _failures(options: argparse.Namespace) -> tuple[OperationSpec, ...]:
    try:
        return tuple(inject.parse_spec(text) for text in options.op_fail)
    except inject.InjectionError as error:
        raise Failure(str(error), EX_USAGE) from None


def _save(path: str, data: bytes) -> None:
    try:
        if path == "-":
            sys.stdout.write(data.decode())
        else:
            Path(path).write_bytes(data)
    except OSError as error:
        raise Failure(f"Could not write '{path}': {error.strerror}", EX_SOFTWARE) from None


class _Progress:
    """Shows the current step on a terminal if the cluster is so large that a run takes seconds."""

    def __init__(self, cib: _Element) -> None:
        nodes = sum(1 for _ in cib.iterfind("configuration/nodes/node"))
        resources = sum(1 for _ in cib.iterfind("configuration/resources//primitive"))
        self.shown = nodes * resources >= LARGE and sys.stderr.isatty()
        self.percent = -1

    def say(self, text: str) -> None:
        if self.shown:
            print(f"\r\x1b[K{text}", end="", file=sys.stderr, flush=True)

    def executed(self, done: int, of: int) -> None:
        percent = 100 * done // of
        if percent != self.percent:
            self.percent = percent
            self.say(f"Executing: {percent}%")


# --- the run ----------------------------------------------------------------------------------------------------------


def _run(options: argparse.Namespace) -> int:
    cib = _read_cib(options)
    failures = _failures(options)
    if cib.tag != "cib":
        raise Failure(f"the root element is <{cib.tag}>, expected <cib>", EX_DATAERR)

    now, source = effective_now(cib, options.set_datetime, int(time.time()))
    if options.set_datetime is not None and source != "argument":
        raise Failure(f"'{options.set_datetime}' is not a date and time in ISO 8601", EX_USAGE)
    progress = _Progress(cib)
    progress.say("Reading the status")
    date = simulation.date_line(cib, options.set_datetime)
    out = [] if options.quiet or date is None else [date]
    if not options.quiet:
        out += [*simulation.current_status(cib, now), *_more_status(options, cib, now)]
    events = _inject(cib, options, now)
    if events and not options.quiet:
        out += ["Performing Requested Modifications:", *(f"  * {line}" for line in events)]
        out += ["" if date is None else f"{date}\n"]
    if options.save_input is not None:
        _save(options.save_input, _document(cib))
    if not _needs_decision(options):
        progress.say("")
        print("\n".join(out).rstrip("\n"), end="\n" if out else "")
        return EX_OK
    return _schedule(options, cib, now, date, out, failures, progress)


def _run_for_programs(options: argparse.Namespace, request: list[str]) -> int:
    """Run the simulation and print the answer as XML."""
    cib, failures = _read_cib(options), _failures(options)
    now, _ = effective_now(cib, options.set_datetime, int(time.time()))
    answer = Answer(request)
    answer.add_status(unpack(cib, now), more=_more_sections(options))
    answer.add_modifications(_inject(cib, options, now), quorum=options.quorum, watchdog=options.watchdog)
    if options.save_input is not None:
        _save(options.save_input, _document(cib))
    if _needs_decision(options):
        transition = schedule(
            cib,
            now,
            masked=not options.live_check,
            show_scores=options.show_scores,
            show_utilization=options.show_utilization,
        )
        found = transition.assignment
        answer.add_scores(
            found.score_lines if options.show_scores else None,
            found.utilization_lines if options.show_utilization else None,
        )
        answer.add_summary(transition)
        _save_transition(options, transition)
        if options.simulate or options.in_place:
            answer.add_executed(execute(cib, transition, int(time.time()), failures))
            answer.add_status(unpack(cib, now), "revised_cluster_status", _more_sections(options))
    _save_result(options, cib)
    answer.print(EX_OK)
    return EX_OK


def _schedule(
    options: argparse.Namespace,
    cib: _Element,
    now: int,
    date: str | None,
    out: list[str],
    failures: tuple[OperationSpec, ...],
    progress: _Progress,
) -> int:
    progress.say("Scheduling")
    # Others may read the output for a file, so passwords are hidden. The output for the live cluster is complete.
    transition = schedule(
        cib,
        now,
        masked=not options.live_check,
        show_scores=options.show_scores,
        show_utilization=options.show_utilization,
    )
    out += _scores(options, transition.assignment.score_lines, transition.assignment.utilization_lines)
    if not options.quiet and (options.run or options.simulate or options.in_place):
        out += simulation.transition_summary(transition)
    _save_transition(options, transition)
    status = EX_OK
    if options.simulate or options.in_place:
        execution = execute(cib, transition, int(time.time()), failures, report=progress.executed)
        progress.say("Reading the new status")
        if not options.quiet:
            out += simulation.executed(execution)
            if date is not None:
                out.append(date)
            out += ["", *simulation.revised_status(cib, now), "", *_more_status(options, cib, now)]
        if not execution.complete and not execution.failed:
            print("Transition failed: terminated\nAn invalid transition was produced", file=sys.stderr)
            status = EX_SOFTWARE
        _save_result(options, cib)
    progress.say("")
    text = "\n".join(out).rstrip("\n")
    if text:
        print(text)
    return status


def _needs_decision(options: argparse.Namespace) -> bool:
    wanted = options.run or options.simulate or options.in_place
    return bool(wanted or options.save_graph or options.save_dotfile or options.show_scores or options.show_utilization)


def _more_sections(options: argparse.Namespace) -> frozenset[str]:
    asked = {"attributes": options.show_attrs, "failcounts": options.show_failcounts}
    return frozenset(name for name, wanted in asked.items() if wanted)


def _more_status(options: argparse.Namespace, cib: _Element, now: int) -> list[str]:
    """Return the sections of `crm_mon` that options add to the status."""
    if not (sections := _more_sections(options)):
        return []
    lines = report(unpack(cib, now), View(sections))
    return [*(f"  * {line}" if line[:1].isalpha() else f"  {line}".rstrip() for line in lines), ""]


def _save_transition(options: argparse.Namespace, transition: Transition) -> None:
    if options.save_graph is not None:
        _save(options.save_graph, transition.to_xml().encode())
    if options.save_dotfile is not None:
        _save(options.save_dotfile, dot_text(transition, options.all_actions, options.verbose > 0).encode())


def _save_result(options: argparse.Namespace, cib: _Element) -> None:
    """Store the simulated CIB. A running cluster never gets it, and neither does the file that stands for one."""
    if options.save_output is not None:
        _save(options.save_output, _document(cib))
    if not options.in_place:
        return
    if not options.live_check:
        _save(options.xml_file, _document(cib))
    elif shadows.chosen():
        connect().call("cib.apply", operation="replace", xml=_document(cib).decode())
    else:
        print("crm_simulate: the result is not stored: that needs --xml-file or CIB_shadow", file=sys.stderr)


def _scores(options: argparse.Namespace, scores: list[str], utilization: list[str]) -> list[str]:
    shown = (scores if options.show_scores else []) + (utilization if options.show_utilization else [])
    if not (options.show_scores or options.show_utilization):
        return []
    if options.quiet:
        return shown
    if options.show_scores and options.show_utilization:
        title = "Assignment Scores and Utilization Information:"
    else:
        title = "Assignment Scores:" if options.show_scores else "Utilization Information:"
    return [title, *(f"  * {line}" for line in shown), ""]


def _document(cib: _Element) -> bytes:
    etree.indent(cib)
    return etree.tostring(cib) + b"\n"


def _profile(directory: Path, repeat: int) -> int:
    """Schedule every file of a directory and print how long it took."""
    if not directory.is_dir():
        raise Failure(f"'{directory}' is not a directory", EX_NOINPUT)
    status = EX_OK
    print("Timings:")
    for path in sorted(directory.glob("*.xml")):
        began = time.process_time()
        try:
            for _ in range(repeat):
                cib = xml.parse(path.read_bytes(), comments=False)
                schedule(cib, effective_now(cib, None, int(time.time()))[0]).to_xml()
        except (OSError, ValueError) as error:
            print(f"crm_simulate: Could not read '{path}': {error}", file=sys.stderr)
            status = EX_DATAERR
            continue
        print(f"  * Testing {path} ... {time.process_time() - began:.2f} secs")
    return status


if __name__ == "__main__":
    sys.exit(main())
