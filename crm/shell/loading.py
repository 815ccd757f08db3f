"""Apply statements, texts and XML documents to the configuration."""

from collections.abc import Sequence
from typing import Final

from lxml import etree

from agents.common.secrecy import covered
from crm.admin.editing import obsolete_options
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar import show
from crm.admin.editing.grammar.constraints import kind_of_score
from crm.admin.editing.grammar.lexer import Problem, Statement, goes_on_at_the_end, last_word
from crm.admin.editing.grammar.statements import LanguageError, Parsed, parse, parse_statement
from crm.cib import xml
from crm.cib.ownership import Kind, overruled
from crm.shell.changes import change, counted, lines_of
from crm.shell.session import ShellError
from crm.shell.shell import Shell
lazy from crm.forecast.review import problems

SECTION_WORDS: Final = frozenset(("params", "meta", "operations", "utilization", "attributes"))
"""Words that begin a section of a statement. A text that ends with one has lost the section's content."""


def _todays_form(element: etree._Element) -> None:
    """Convert a typed statement to the current form, which newer schemas require. A loaded text is not converted."""
    if element.tag == "rsc_order" and (kind := kind_of_score(element.get("score", ""))):
        del element.attrib["score"]
        element.set("kind", kind)
    elif element.tag == "node" and element.get("type") == "normal":
        element.set("type", "member")


def put_statement(shell: Shell, statement: Statement) -> None:
    parsed, problems = parse_statement(statement)
    if problems or parsed is None:
        raise language_error(problems)
    _todays_form(parsed.element)
    put(shell, [parsed], Mode.CREATE)


def language_error(problems: Sequence[Problem], source: str = "") -> ShellError:
    lines = [covered(f"{source + ', ' if source else ''}{problem}") for problem in problems]
    if len(problems) == 1 and not source:
        problem = problems[0]
        return ShellError(f"{problem.statement + ': ' if problem.statement else ''}{covered(problem.message)}")
    return ShellError(f"{counted(len(lines), 'problem')}; nothing was changed", tuple(lines))


def put(shell: Shell, parsed: list[Parsed], mode: Mode) -> None:
    """Apply statements. In the interactive shell, warn at once about doubtful ones."""
    _apply(shell, parsed, mode)
    names = ", ".join(f"{item.keyword} {item.identity}" for item in parsed[:5])
    more = f" and {len(parsed) - 5} more" if len(parsed) > 5 else ""
    if not shell.collecting:
        shell.say(f"committed: {names}{more}")
    elif shell.pending is not None:
        only = {item.identity for item in parsed}
        for line in lines_of(problems.of_configuration(shell.pending.root, problems.Use.STATEMENT, only=only)):
            shell.warn(line)


def load_text(shell: Shell, text: str, source: str, mode: Mode) -> None:
    """Apply the statements of a text.

    A text that ends inside a statement is probably truncated. Raise ShellError if it would replace the configuration.
    """
    if cut := _truncated(text, source):
        if mode is Mode.REPLACE and not shell.force:
            raise ShellError(f"{cut}; is the file truncated? Nothing was changed (--force loads it nevertheless)")
        shell.warn(f"warning: {cut}; is the file truncated?")
    parsed = parse_text(text, source, mode)
    changed = _apply(shell, parsed, mode)
    _loaded(shell, len(parsed), source, changed=changed)


def _truncated(text: str, source: str) -> str:
    """Return what is missing at the end of a text; "" if its last statement is complete."""
    if line := goes_on_at_the_end(text):
        return f"{source}, line {line}: the statement goes on after \\, but the text ends here"
    last = last_word(text)
    return f"{source}: the text ends after `{last}`, and its values are missing" if last in SECTION_WORDS else ""


def _apply(shell: Shell, parsed: Sequence[Parsed], mode: Mode) -> bool:
    """Apply statements in one edit. Obsolete options get their current form. Return whether anything differs."""
    notes: list[str] = []

    def action(configuration: Configuration) -> bool:
        statements, notes[:] = obsolete_options.todays(parsed, None if mode is Mode.REPLACE else configuration.root)
        notes.extend(() if mode is Mode.CREATE else kept_records(parsed, configuration.root))
        configuration.apply(statements, mode)
        return configuration.changed

    changed = change(shell, action)
    for note in notes:
        shell.warn(note)
    return changed


def kept_records(parsed: Sequence[Parsed], cib: etree._Element) -> list[str]:
    """Return a warning for each value of a file that is not applied, because an agent owns it."""
    names = overruled((each.element for each in parsed), cib)
    return [f"warning: {name} keeps its value, because an agent writes it; crm_attribute changes it" for name in names]


def parse_text(text: str, source: str, mode: Mode) -> list[Parsed]:
    """Return the statements of a text. Raise ShellError with all of its problems.

    A text without objects cannot replace a configuration, and raises ShellError, too.
    """
    try:
        parsed = parse(text, source)
    except LanguageError as error:
        raise language_error(error.problems, source) from None
    except RecursionError:
        raise ShellError(f"{source} is nested too deeply for a configuration; nothing was changed") from None
    if not parsed:
        _refuse_empty(source, mode)
    return parsed


def _refuse_empty(source: str, mode: Mode) -> None:
    """Raise ShellError if an empty file would replace the configuration. A failed export may leave such a file."""
    if mode is Mode.REPLACE:
        raise ShellError(
            f"{source} has no objects in it, and would replace the whole configuration; nothing was changed. "
            "If that is wanted: crm configure erase"
        )


def load_xml(shell: Shell, text: str, source: str, mode: Mode) -> None:
    try:
        root = xml.parse_fragment(text, source=source)
    except xml.CibSyntaxError as error:
        raise ShellError(str(error)) from None
    if root.tag == "configuration":
        whole = xml.empty()
        current_part = whole.find("configuration")
        if current_part is not None:
            whole.replace(current_part, root)
        root = whole
    if root.tag != "cib":
        raise ShellError(f"{source}: the root element is <{root.tag}>; expected <cib> or <configuration>")
    if all(item.keyword == "node" for item in show.objects(root)):
        _refuse_empty(source, mode)

    def action(configuration: Configuration) -> bool:
        if mode is Mode.REPLACE:
            configuration.replace_with(root, keep=tuple(Kind))
        else:
            configuration.apply(parse(show.show(root)), Mode.UPDATE)
        return configuration.changed

    changed = change(shell, action)
    _loaded(shell, len(show.objects(root)), source, changed=changed)


def _loaded(shell: Shell, number: int, source: str, *, changed: bool) -> None:
    if shell.collecting or changed:
        shell.say(f"{'loaded' if shell.collecting else 'committed'} {counted(number, 'object')} from {source}")
    else:
        shell.say(f"nothing changed: the configuration already has what is in {source}")
