"""Hold the state of one run of the shell: the session, the options, and the uncommitted edits.

Every command gets the `Shell` of its run as the object of its context. A command prints its result in one line (`say`).
Errors are exceptions, which `main` or the interactive loop prints.
"""

import os
import sys
from collections.abc import Callable, Collection, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NoReturn, TextIO

lazy from rich.text import Text

from agents.common.ipc.errors import BAD_REQUEST, ApiError
from crm.shell.session import Done, FileSession, LiveSession, Session, ShellError, open_session
lazy from crm.admin.commands.risks import read_codes
lazy from crm.forecast.review import preview
lazy from crm.shell import remote_host
lazy from crm.shell.session import WAIT_TIMEOUT_MS
lazy from crm.shell.status.render import wrapped
lazy from crm.shell.status.show import make_console, style_for

if TYPE_CHECKING:
    from collections.abc import Iterator

    from lxml import etree

    from crm.admin.editing.configuration import Configuration


@dataclass(frozen=True, slots=True)
class Past:
    """Selection of records for `crm history`, as chosen in this session."""

    since: str = ""
    until: str = ""
    nodes: tuple[str, ...] = ()
    everything: bool = False
    excluded: str = ""


@dataclass(slots=True)
class Shell:
    """State of one run of `crm`.

    `wait`: return when the cluster is idle again. `interactive`: commands come from a prompt or a script. `collecting`:
    edits of the configure level are kept in `pending` until they are committed.
    """

    cib_file: str | None = None
    run_dir: str | None = None
    host: str = ""
    """Nodes of a remote cluster, separated by commas. The first that answers is used."""
    certificate: str = ""
    wait: bool = False
    force: bool = False
    accepted: frozenset[str] = frozenset()
    """The codes of the risks that `--accept` names."""
    typed: tuple[str, ...] = ()
    """The words after `crm` of the command that runs, for a refusal that advises it with another option."""
    preview: bool = False
    """True if changes are not made, but the shell shows what the cluster would do."""
    interactive: bool = False
    collecting: bool = False
    pending: Configuration | None = None
    start: tuple[str, ...] | None = None
    """Level in which the interactive shell starts after this command. None: it does not start."""
    script: str | None = None
    """File of commands to run instead of the prompt."""
    display: str = ""
    """Format of printed configurations: plain, color, color-always, uppercase (several with commas). "": depends on the
    output."""
    scenario: etree._Element | None = None
    """CIB with the assumed status of `crm cibstatus`. `origin` says where it came from."""
    origin: str = "live"
    template: str = ""
    """Name of the configuration that `crm template` commands use."""
    history: Past = Past()
    history_file: str = ""
    """File from which `crm history` reads events. "": it asks the nodes."""
    script_folders: tuple[str, ...] = ()
    """Additional folders with wizards."""
    answers: int = 0
    """Number of questions that a person was asked so far."""
    declined: bool = False
    """True after a person has answered no. The rest of a pasted block is then not run."""
    set_input_aside: Callable[[], bool] = field(default=lambda: False)
    """Keeps what waits in the terminal for the next prompt, and returns whether there was text. The prompt sets it."""
    enduring: bool = False
    """True while a command continues even if nobody can read its output (`crm.shell.cluster.interruptions`)."""
    _session: Session | None = field(default=None)

    @property
    def session(self) -> Session:
        if self._session is None:
            self._session = open_session(self.cib_file, self.run_dir)
            if isinstance(self._session, LiveSession):
                self._session.remote = bool(self.host)
        return self.guarded(self._session)

    def guarded(self, session: Session) -> Session:
        """Return the session, which is read-only during a preview."""
        session.read_only = self.preview
        return session

    @property
    def unsaved(self) -> bool:
        """True if a change took effect that not every node could write to its disk."""
        return isinstance(self._session, LiveSession) and self._session.unsaved

    def reach(self) -> None:
        """Connect to the remote cluster, if the options name one.

        Call this after parsing the options. Raise ApiError if no host answers, or if the environment names two
        clusters.
        """
        hosts = self.host or os.environ.get("VIGIL_HOST", "")
        if hosts and self.run_dir is None:
            if not self.host and os.environ.get("VIGIL_RUN_DIR"):
                text = "VIGIL_HOST and VIGIL_RUN_DIR are both set; unset one, or choose with --host or --run-dir"
                raise ApiError(BAD_REQUEST, text)
            self.host = hosts
            self.run_dir = remote_host.reach(hosts, self.certificate)

    def need_node(self, command: str) -> None:
        """Raise ShellError if --host is given, because this machine is then no node.

        Commands that act on the machine where they run call this first.
        """
        if self.host:
            raise ShellError(f"crm {command} works on the machine where it runs: run it on a node, without --host")

    def use(self, session: Session) -> None:
        self.close()
        self._session = session

    def close(self) -> None:
        """Close the session's connection."""
        if self._session is not None:
            self._session.close()

    @property
    def live(self) -> LiveSession:
        """Session with the running cluster. Raises ShellError if the shell works on a file."""
        return self.need_cluster()

    def need_cluster(self) -> LiveSession:
        """Return the session with the running cluster. Raise ShellError if the shell works on a file."""
        session = self.session
        if isinstance(session, LiveSession):
            return session
        name = session.path if isinstance(session, FileSession) else session.name
        raise ShellError(
            f"this needs a running cluster, and {name} is only a file (unset CIB_file, or leave out --cib)"
        )

    def say(self, text: str, marks: Mapping[str, str] | None = None) -> None:
        """Print a line. On a terminal the words of `marks` are coloured, and a long line continues below with an
        indent."""
        if marks is None or not sys.stdout.isatty():
            self._print(text, sys.stdout)
            return
        line = Text(text)
        for words, style in marks.items():
            line.highlight_regex(rf"(?<![\w-])(?:{words})(?![\w-])", style)
        console = make_console()
        for part in wrapped(line, style_for(console), len(text) - len(text.lstrip()) + 4):
            console.print(part, soft_wrap=True)

    def warn(self, text: str) -> None:
        self._print(text, sys.stderr)

    def _print(self, text: str, stream: TextIO) -> None:
        try:
            print(text, file=stream)
        except OSError:
            if not self.enduring:
                raise

    def ask(self, question: str) -> str | None:
        """Return what the user types at the terminal, in lower case. None if the terminal was closed."""
        self.answers += 1
        try:
            return self.read_answer(question).lower()
        except EOFError:
            self.warn("")
            return None

    def read_answer(self, question: str) -> str:
        """Return a line that was entered after the question, and is not part of a block. May raise EOFError."""
        self.set_input_aside()
        answer = input(question)
        while self.set_input_aside():
            self.declined = True  # The other lines must not run without their first one.
            self.warn("Pasted lines are no answer. Please type it.")
            answer = input(question)
        return answer.strip()

    def confirm(self, question: str) -> bool:
        """Return the user's answer to a question.

        With --force the answer is yes. Raise ShellError if there is no terminal to ask.
        """
        if self.force:
            return True
        if not sys.stdin.isatty():
            raise ShellError(f"{question} To answer yes, add --force to the command.")
        agreed = self.ask(f"{question} [y/N] ") in ("y", "yes")
        self.declined |= not agreed
        return agreed

    def sure(self, question: str, force: bool = False, *, cost: str = "") -> bool:
        """Ask the user for a confirmation, unless `force` is true. Return the answer, and print a line if it is no.

        `force` is the command's own option. It only answers this question, and disables no check. `cost`: the part
        of the question that says what the cluster loses. It is printed also if nobody is asked.
        """
        if cost and (force or self.force):
            self.warn(cost)
        if force or self.confirm(question):
            return True
        self.say("nothing was done")
        return False

    def show_preview(self, cib: etree._Element) -> NoReturn:
        """Print what the cluster would do with this CIB, and end the command."""
        for line in preview.report(cib, masked=not self.session.live):
            self.say(line)
        raise Done

    @contextmanager
    def forcing(self, wanted: bool = True) -> Iterator[None]:
        """Answer each question inside this context with yes, if `wanted`. Warnings are printed all the same."""
        before = self.force
        self.force = before or wanted
        try:
            yield
        finally:
            self.force = before

    @contextmanager
    def accepting(self, codes: Collection[str]) -> Iterator[None]:
        """Accept these risks inside this context. Raise ApiError for an unknown code."""
        before = self.accepted
        self.accepted = before | read_codes(codes) if codes else before
        try:
            yield
        finally:
            self.accepted = before

    @contextmanager
    def previewing(self, wanted: bool = True) -> Iterator[None]:
        """Show changes instead of making them inside this context, if `wanted`."""
        before = self.preview
        self.preview = before or wanted
        try:
            yield
        finally:
            self.preview = before

    @contextmanager
    def waiting(self, wanted: bool = True) -> Iterator[None]:
        """Wait for the cluster after each change inside this context, if `wanted`."""
        before = self.wait
        self.wait = before or wanted
        try:
            yield
        finally:
            self.wait = before

    def settle(self, timeout_ms: int = 0, *, wait: bool = False) -> None:
        """Wait until the cluster is idle, if `wait` or --wait asks for it and there is a cluster."""
        if (wait or self.wait) and self.session.live:
            wait_idle(self.session, timeout_ms)


def wait_idle(session: Session, timeout_ms: int = 0) -> None:
    """Wait until the cluster is idle."""
    limit = timeout_ms or WAIT_TIMEOUT_MS
    if isinstance(session, LiveSession):
        session.call_patiently("wait", timeout_ms=limit)
    else:
        session.call("wait", timeout_ms=limit)


def shell_of(context: Any) -> Shell:
    """Return the shell that a command runs in. `context` is its typer context."""
    found = context.find_object(Shell)
    if found is None:
        found = Shell(run_dir=os.environ.get("VIGIL_RUN_DIR"))
        context.obj = found
    if not isinstance(found, Shell):
        raise AssertionError("the object of a context is a Shell")
    return found
