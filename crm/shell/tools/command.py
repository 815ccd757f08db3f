"""Provides what all commands have in common: options, help, and messages and exit codes for errors.

Theory of operation. A command is a table of options and a function. Options work as in Pacemaker's commands: short ones
may be joined (`-QrID`), long ones may be shortened if that is unambiguous, and a value may begin with a minus sign (`-v
-INFINITY`). An option with an optional value takes the next word unless that is an option. The table is a plain tuple,
since agents start these commands in every monitor: loading argparse, re or typing would take too long.

The answer is printed as text. With `--output-as=xml` it is one document: printed text is left out, and the elements
from `Given.answer` are put into Pacemaker's frame, with the exit code and the errors at the end.

A row of the table is a heading (a string) or `(short, long, value, help)`. `value` is "" for a switch, "NAME" for a
required value, "[NAME]" for an optional one. `short` may have several letters with the same meaning; help shows the
first. Rows with an empty help are accepted but not shown.
"""

import io
import os
import sys
lazy from collections.abc import Callable
lazy from typing import Final, NoReturn

from agents.common.ipc.errors import ApiError
from crm.shell.tools import exits
lazy from crm.admin.verbs.overview import html
lazy from crm.admin.verbs.xmltext import element, escape
lazy from crm.shell.tools import versions

type Row = tuple[str, str, str, str]
type Table = tuple[str | Row, ...]

COMMON: Final[Table] = (
    "Output Options:",
    ("", "output-as", "FORMAT", "Specify output format as one of: text (default), xml"),
    ("", "output-to", "DEST", 'Specify file name for output (or "-" for stdout)'),
    ("", "text-fancy", "", "Accepted: there is one form of text"),
    ("", "accept", "CODE", ""),  # See `confirmation`. Without a help text, it takes no abbreviation from Pacemaker.
    "Application Options:",
    ("h?", "help", "", "Show this help"),
    ("", "help-all", "", "The same"),
    ("$", "version", "", "Display software version and exit"),
    ("V", "verbose", "", "Increase debug output (may be given several times)"),
)
HTML: Final[Table] = (
    ("", "html-cgi", "", "Begin with the headers of a web server's answer (with --output-as=html)"),
    ("", "html-stylesheet", "URI", "Link to an external stylesheet (with --output-as=html)"),
    ("", "html-title", "TITLE", "The title of the page (with --output-as=html)"),
)
"""Options of the commands that can answer with a web page."""
_COLUMN: Final = 34
FORMS: Final = ("text", "xml", "none")
API_VERSION: Final = "2.25"
"""Version of the documented XML format that the answers have."""


class Failure(Exception):
    """Raised to end a command with a message and an exit code.

    `plain`: print the message without the command's name.
    """

    def __init__(self, message: str, code: int, *, plain: bool = False) -> None:
        super().__init__(message)
        self.code = code
        self.plain = plain


class Given:
    """The options of one call. `values` has each option's values by its long name, in the given order."""

    def __init__(self) -> None:
        self.values: dict[str, list[str]] = {}
        self.order: list[str] = []
        """Long names of the options, in the given order."""
        self.rest: list[str] = []
        self.line: tuple[str, ...] = ()
        """The command's name and all its arguments."""
        self.form = "text"
        """Format of the answer, one of `FORMS`."""
        self.answers: list[str] = []

    def answer(self, *elements: str) -> None:
        """Add elements (as text) to an answer in XML. Does nothing for other formats."""
        if self.form == "xml":
            self.answers += elements

    def add(self, name: str, value: str) -> None:
        self.values.setdefault(name, []).append(value)
        self.order.append(name)

    def has(self, *names: str) -> bool:
        """Return whether at least one of these options was given."""
        return any(name in self.values for name in names)

    def get(self, name: str, default: str | None = None) -> str | None:
        """Return the value of an option, or `default` if it was not given.

        If it was given several times, the last value counts.
        """
        found = self.values.get(name)
        return found[-1] if found else default

    def text(self, name: str) -> str:
        return self.get(name) or ""

    def chosen(self, names: tuple[str, ...]) -> str | None:
        """Return the last of these commands that was given; None without any."""
        return next((name for name in reversed(self.order) if name in names), None)


def parse(table: Table, arguments: list[str]) -> Given:
    """Read the options. Raise Failure if one is unknown, ambiguous or incomplete."""
    rows = [row for row in table if not isinstance(row, str)]
    given = Given()
    words = list(arguments)
    while words:
        word = words.pop(0)
        if word == "--":
            given.rest += words
            break
        if word.startswith("--help-"):  # Pacemaker's commands have several sections of help, these have one
            given.add("help", "")
            continue
        if word.startswith("--"):
            _long(rows, word, words, given)
        elif word.startswith("-") and len(word) > 1:
            _short(rows, word[1:], words, given)
        else:
            given.rest.append(word)
    return given


def _long(rows: list[Row], word: str, words: list[str], given: Given) -> None:
    name, equals, value = word[2:].partition("=")
    row = next((row for row in rows if row[1] == name), None)
    if row is None:
        likely = [row for row in rows if row[1].startswith(name) and row[3]]
        if len(likely) != 1:
            meant = ", ".join("--" + row[1] for row in likely)
            usage(f"Unknown option --{name}" if not likely else f"--{name} could mean {meant}")
        row = likely[0]
    if not row[2]:
        if equals:
            usage(f"--{row[1]} takes no value")
        given.add(row[1], "")
    elif equals:
        given.add(row[1], value)
    else:
        given.add(row[1], _following(row, "--" + row[1], words))


def _short(rows: list[Row], letters: str, words: list[str], given: Given) -> None:
    while letters:
        letter, letters = letters[0], letters[1:]
        row = next((row for row in rows if letter in row[0]), None)
        if row is None:
            usage(f"Unknown option -{letter}")
        if not row[2]:
            given.add(row[1], "")
            continue
        if letters:
            given.add(row[1], letters.removeprefix("="))
        else:
            given.add(row[1], _following(row, "-" + letter, words))
        return


def _following(row: Row, shown: str, words: list[str]) -> str:
    if row[2].startswith("["):
        return words.pop(0) if words and not words[0].startswith("-") else ""
    if not words:
        usage(f"Missing argument for {shown}")
    return words.pop(0)


def usage(message: str) -> NoReturn:
    raise Failure(message, exits.USAGE)


def only_command(given: Given, names: tuple[str, ...], default: str | None = None) -> str:
    """Return the command that was given, or else the default. Raise Failure if there is neither."""
    found = given.chosen(names)
    if found is None:
        if default is None:
            usage("nothing to do; --help shows the commands")
        return default
    return found


def show_help(name: str, purpose: str, table: Table) -> None:
    lines = [f"Usage: {name} [OPTION...]", "", f"{name} - {purpose}"]
    for row in (*table, *COMMON):
        if isinstance(row, str):
            lines += ["", row]
        elif row[3]:
            short = f"-{row[0][0]}, " if row[0] else ""
            value = f"[={row[2][1:]}" if row[2].startswith("[") else f"={row[2]}" if row[2] else ""
            left = f"  {short}--{row[1]}{value}"
            lines.append(f"{left:{_COLUMN}} {row[3]}")
    print("\n".join(lines))


def run(
    name: str,
    purpose: str,
    table: Table,
    work: Callable[[Given], int],
    argv: list[str] | None = None,
    *,
    quoted: bool = False,
) -> int:
    """Read the options, do the work, and return the exit code.

    `quoted`: Pacemaker has no XML elements for this command, so its XML contains the printed text.
    """
    words = sys.argv[1:] if argv is None else argv
    given = Given()
    problem, plain = "", False
    try:
        given = parse((*table, *COMMON), words)
        given.line = (name, *words)
        if given.has("help", "help-all"):
            show_help(name, purpose, table)
            return exits.OK
        if given.has("version"):
            table, quoted = (), False  # All commands answer this in the same way.
        with _output(given, table, quoted=quoted):
            code = _version(name, given) if given.has("version") else work(given)
            sys.stdout.flush()
    except Failure as failure:
        code, problem, plain = failure.code, str(failure), failure.plain
    except ApiError as error:
        code, problem = exits.of_error(error.code), str(error)
    except BrokenPipeError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return exits.OK
    except KeyboardInterrupt:
        return 130
    except RecursionError:
        code, problem = exits.DATAERR, "the input is nested too deeply"
    except OSError as error:
        if error.filename is None:
            raise
        code, problem = exits.IOERR, f"{error.filename}: {error.strerror}"
    message = problem if plain or not problem else f"{name}: {problem}"
    if given.form == "xml":
        with _destination(given):
            print(_framed(" ".join(map(_quoted, (name, *words))), given.answers, code, message), end="")
    elif message:
        print(message, file=sys.stderr)
    return code


def _version(name: str, given: Given) -> int:
    print(versions.text(name))
    given.answer(element("version", versions.attributes()))
    return exits.OK


class _output:
    """Context manager that sends printed text to the requested output, or discards it when the answer is XML.

    Commands with their own `output-as` option handle the output themselves.
    """

    def __init__(self, given: Given, table: Table, *, quoted: bool) -> None:
        itself = any(row[1] == "output-as" for row in table if not isinstance(row, str))
        form = "text" if itself else given.get("output-as") or "text"
        if form not in FORMS and not (form == "html" and HTML[0] in table):
            raise Failure(f"Error creating output format {form}: Unknown output format", exits.ERROR)
        given.form = form
        if form == "html" or (quoted and form == "xml"):
            self.to: _quotation | _destination = _quotation(given)
        else:
            self.to = _destination(given, discard=form != "text", kept=itself)

    def __enter__(self) -> None:
        self.to.__enter__()

    def __exit__(self, *reason: object) -> None:
        self.to.__exit__(*reason)


class _destination:
    """Context manager that redirects standard output to the file of `--output-to`, or discards it (`discard`)."""

    def __init__(self, given: Given, *, discard: bool = False, kept: bool = False) -> None:
        path = "-" if kept else os.devnull if discard else given.get("output-to") or "-"
        self.before = sys.stdout
        self.file = None
        if path != "-":
            try:
                self.file = open(path, "w", encoding="utf-8")  # noqa: PTH123, SIM115 (pathlib costs 10 ms)
            except OSError as error:
                raise Failure(f"Cannot write {path}: {error.strerror}", exits.CANTCREAT) from None

    def __enter__(self) -> None:
        if self.file is not None:
            sys.stdout = self.file

    def __exit__(self, *reason: object) -> None:
        sys.stdout = self.before
        if self.file is not None:
            self.file.close()


class _quotation:
    """Context manager that puts printed text into a web page, or into Pacemaker's element for a program's output."""

    def __init__(self, given: Given) -> None:
        self.given = given
        self.before = sys.stdout
        self.text = io.StringIO()

    def __enter__(self) -> None:
        sys.stdout = self.text

    def __exit__(self, *reason: object) -> None:
        sys.stdout = self.before
        if self.given.form == "html":
            with _destination(self.given):
                print(as_page(self.text.getvalue().splitlines(), self.given, "Vigil"), end="")
        elif said := self.text.getvalue():
            output = f'<output source="stdout">{escape(said, inside=True)}</output>'
            self.given.answers.append(f'<command code="0">{output}</command>')


def as_page(lines: list[str], given: Given, title: str, refresh_s: float = 0) -> str:
    """Return lines of text as a web page, as the options of `HTML` say."""
    title = given.get("html-title") or title
    text = html.page(lines, title=title, stylesheet=given.text("html-stylesheet"), refresh_s=refresh_s)
    return f"Content-Type: text/html\n\n{text}" if given.has("html-cgi", "web-cgi") else text


def _quoted(word: str) -> str:
    return f"'{word}'" if " " in word else word


def _framed(request: str, answers: list[str], code: int, problem: str) -> str:
    """Return an answer as XML: its elements in Pacemaker's `<pacemaker-result>`, with the exit code and the error."""
    lines = [f'<pacemaker-result api-version="{API_VERSION}" request="{escape(request)}">']
    for each in answers:
        as_it_is = "<![CDATA[" in each or "<output " in each
        lines += [f"  {each}"] if as_it_is else [f"  {line}" for line in each.rstrip("\n").split("\n")]
    status = {"code": str(code), "message": exits.words(code)}
    if problem:
        lines += [f"  {element('status', status)[:-2]}>", "    <errors>"]
        lines += [f"      <error>{escape(problem, inside=True)}</error>", "    </errors>", "  </status>"]
    else:
        lines.append(f"  {element('status', status)}")
    return "\n".join((*lines, "</pacemaker-result>", ""))
