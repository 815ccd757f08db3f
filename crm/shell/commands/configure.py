"""Implement `crm configure`, which shows and edits the configuration as statements of the configure language.

As a one-shot, each command is committed at once. In the interactive shell, commands edit a copy, which `commit` writes.
Leaving the level asks whether to commit.
In both cases the result is checked first. Errors that the edit adds prevent the commit.
"""

from collections.abc import Callable
from dataclasses import asdict
from pathlib import Path
from typing import Annotated, Final

import typer
from lxml import etree

from agents.common.ipc.errors import ApiError
from agents.common.secrecy import shown
from crm.admin.commands.values import SetByPath
from crm.admin.editing import difference, single_values
from crm.admin.editing.configuration import Configuration, ConfigurationError, Mode
from crm.admin.editing.grammar.lexer import XML, Statement, Word, given_word, rejoined
from crm.admin.editing.grammar.statements import READERS
from crm.admin.editing.group_members import change_group
from crm.admin.verbs import secrets
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.secrecy import Secrets
from crm.cib import options, ownership, xml
from crm.cib import schema as schemas
from crm.forecast.review import preview
from crm.shell import (
    changes,
    for_programs,
    loading,
    reading,
    run_by_hand,
    text_editor,
    textfile,
    verification,
)
from crm.shell.commandline import force
from crm.shell.commandline.level import make_level
from crm.shell.commandline.statement_help import OLDER, StatementCommand, syntax_of
from crm.shell.error_text import suggestion
from crm.shell.for_programs import AsJson
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm.forecast.review import drawing
lazy from crm.forecast.review.command import Review
lazy from crm.forecast.review.dependencies import Dependencies
lazy from crm.shell.commands.node import refuse_if_there
lazy from crm.shell.status.lookup import still_running

app = make_level("configure", "Show and change the configuration.")
WOULD_CHANGE: Final = 3
"""Exit code of `apply --plan` if the configuration differs from the file."""

_RAW: Final = {
    "ignore_unknown_options": True,
    "allow_interspersed_args": False,
    "help_option_names": ["--help"],
}
"""Parser settings for statements, where words such as -inf: begin with a minus but are no options."""


@app.command()
def show(
    context: typer.Context,
    objects: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[xml] [ID|PATTERN|changed|type:KEYWORD|tag:TAG|related:ID|obscure:NAME]...",
            help="All objects without; 'and' between two narrows.",
        ),
    ] = None,
) -> None:
    """Print the configuration, or the named objects."""
    reading.show(shell_of(context), objects or ())


def _translate[T](action: Callable[[], T]) -> T:
    """Run the action, and raise its ConfigurationError as a ShellError."""
    try:
        return action()
    except ConfigurationError as error:
        raise reading.shell_error(error) from None


def _statement_command(keyword: str) -> Callable[..., None]:
    def command(context: typer.Context, words: Annotated[list[str] | None, typer.Argument()] = None) -> None:
        given = force.without_options(context, words or [])
        if not given:
            raise ShellError(f"{keyword} needs arguments (crm help configure {keyword}):\n{syntax_of(keyword)}")
        loading.put_statement(shell_of(context), statement_of(keyword, given))

    return command


for _keyword in (*READERS, XML):
    app.command(_keyword, cls=StatementCommand, context_settings=_RAW, hidden=_keyword in OLDER)(
        _statement_command(_keyword)
    )


def statement_of(keyword: str, words: list[str]) -> Statement:
    """Return a statement made of words that the user's shell has already split and unquoted."""
    head = Word(keyword, 1, 1)
    if keyword == XML:
        return Statement((head,), 1, " ".join(words))
    found = [head]
    column = len(keyword) + 2
    for text in rejoined(words):
        found.append(given_word(text, column))
        column += len(text) + 1
    return Statement(tuple(found), 1)


@app.command()
def load(
    context: typer.Context,
    words: Annotated[list[str], typer.Argument(metavar="[xml] [update|replace] FILE", help="'-' is standard input.")],
) -> None:
    """Load statements or XML from a file, to update objects or to replace the configuration."""
    shell = shell_of(context)
    *options, name = words
    options = [option for option in options if option != "xml"]
    if len(options) > 1 or (options and options[0] not in ("update", "replace", "push")):
        raise ShellError(
            f"{' '.join(options)!r} is not known; expected load [xml] update FILE or load [xml] replace FILE"
        )
    mode = Mode.REPLACE if options and options[0] != "update" else Mode.UPDATE
    text = textfile.fetch(name)
    source = "standard input" if name == "-" else name
    if text.lstrip().startswith("<"):
        loading.load_xml(shell, text, source, mode)
    else:
        loading.load_text(shell, text, source, mode)


@app.command()
def apply(
    context: typer.Context,
    file: Annotated[str, typer.Option("--file", "-f", help="The statements; '-' is standard input.")],
    plan: Annotated[bool, typer.Option("--plan", help="Change nothing. Exit code 3: something would change.")] = False,
    exactly: Annotated[bool, typer.Option("--exactly", help="Also remove objects that are not in the file.")] = False,
    as_json: AsJson = False,
) -> None:
    """Make the configuration match a file, for automation. Prints the difference, then "changed" or "unchanged"."""
    shell = shell_of(context)
    text = textfile.fetch(file)
    mode = Mode.REPLACE if exactly else Mode.UPDATE
    parsed = loading.parse_text(text, "standard input" if file == "-" else file, mode)
    wanted = Configuration(shell.session.query_cib())
    _translate(lambda: wanted.apply(parsed, mode))
    for note in loading.kept_records(parsed, wanted.base):
        shell.warn(note)
    lines = difference.unified(wanted.base, wanted.root, ("now", file)) if wanted.changed else []
    dry = plan or (as_json and shell.preview)
    if lines and not as_json:
        shell.say("\n".join(lines))
    with for_programs.only_json(as_json):
        if lines and dry:
            changes.dry_run(shell, wanted)
        elif lines:
            changes.change(shell, lambda configuration: configuration.apply(parsed, mode))
    result = "unchanged" if not lines else "would be changed" if dry else "changed"
    if as_json:
        objects = sorted(wanted.changed_ids()) if lines else []
        steps = _steps(wanted) if lines and shell.session.live else []
        for_programs.answer(result=result, changed=bool(lines), objects=objects, difference=lines, steps=steps)
    else:
        shell.say(result)
    if lines and plan:
        raise typer.Exit(WOULD_CHANGE)


def _steps(edited: Configuration) -> list[dict[str, object]]:
    """Return what the cluster does because of an edit."""
    plan = Review(edited.base, edited.root, thorough=True).plan
    return [] if plan is None else [asdict(each) for each in plan.steps]


@app.command()
def save(
    context: typer.Context,
    words: Annotated[list[str], typer.Argument(metavar="[xml] [ID...] FILE", help="'-' is standard output.")],
) -> None:
    """Write the configuration, or the named objects, to a file."""
    shell = shell_of(context)
    as_xml = words[:1] == ["xml"]
    rest = words[1:] if as_xml else words
    if not rest:
        raise ShellError("there is no file to write to; expected save [xml] [ID...] FILE")
    *objects, name = rest
    configuration = Configuration(reading.current(shell).root)
    ownership.take(configuration.root, (ownership.Kind.UPDATE,))  # The file outlives a rolling update.
    text = _translate(lambda: configuration.text(objects, as_xml=as_xml))
    if name == "-":
        print(text, end="")
        return
    path = Path(name)
    try:
        path.touch(mode=0o600)
        path.write_text(text, encoding="utf-8")
    except OSError as error:
        raise ShellError(f"cannot write {path}: {error.strerror}") from None
    shell.say(f"configuration written to {path}")


@app.command()
def edit(
    context: typer.Context,
    objects: Annotated[list[str] | None, typer.Argument(help="Ids of objects. Default: all.")] = None,
) -> None:
    """Change the configuration, or the named objects, in $EDITOR."""
    text_editor.edit_text(shell_of(context), list(objects or ()))


@app.command()
def delete(
    context: typer.Context,
    objects: Annotated[list[str], typer.Argument(help="Ids of resources, constraints, tags...")],
    force: Annotated[
        bool, typer.Option("--force", "-F", help="Delete it even if it is running, or leaves a group empty.")
    ] = False,
) -> None:
    """Delete objects, and the constraints that refer to them. Stop a resource before you delete it."""
    shell = shell_of(context)
    forced = force or shell.force or objects[-1:] == ["force"]
    objects = [each for each in objects if each != "force"] or objects
    if not forced and shell.session.live:
        _refuse_running(shell, objects)
    if shell.session.live:
        _refuse_nodes_at_work(shell, objects)

    followed: list[str] = []

    def change(configuration: Configuration) -> list[str]:
        also = configuration.delete(objects, users=forced)
        followed[:] = configuration.followed
        return also

    also = changes.change(shell, change)
    shell.say(f"deleted {', '.join(objects)}{'; with it went ' + ', '.join(also) if also else ''}")
    if followed:
        shell.say(f"now about its first member: {', '.join(dict.fromkeys(followed))}")


def _refuse_nodes_at_work(shell: Shell, objects: list[str]) -> None:
    """Raise ShellError or VerbError if one of the objects is a node that may run services.

    `crm node delete` does so, too.
    """
    for node in reading.current(shell).root.iterfind("configuration/nodes/node"):
        if node.get("uname") in objects and node.get("type") != "remote":
            refuse_if_there(shell, node.get("uname", ""))


def _refuse_running(shell: Shell, objects: list[str]) -> None:
    running = still_running(shell, objects)
    if running:
        raise ShellError(
            f"{', '.join(running)} must be stopped first: "
            f"crm resource stop {' '.join(running)} --wait (with --force the cluster stops it as it goes)",
            tuple(f"{name} runs on {', '.join(nodes)}" for name, nodes in running.items()),
        )


@app.command()
def rename(
    context: typer.Context,
    old: Annotated[str, typer.Argument(help="The old id.")],
    new: Annotated[str, typer.Argument(help="The new id.")],
) -> None:
    """Change the id of an object, and update everything that refers to it."""
    shell = shell_of(context)
    left: list[str] = []

    def edit(configuration: Configuration) -> None:
        left[:] = configuration.rename(old, new)
        added = set(secrets.referred_to(configuration.root)).difference(secrets.referred_to(configuration.base))
        names = sorted(name for resource, name in added if resource == new)
        if not names or shell.preview or not shell.session.live:
            return
        try:
            if absent := secrets.hand_on(shell.session.target, old, new, names):
                shell.warn(f"the secrets of {new} are not on {', '.join(absent)}. After their return:  cibsecret sync")
        except ApiError as error:
            shell.warn(f"{new} has not got the secret {', '.join(names)} of {old}: {error.message}")

    changes.change(shell, edit)
    for each in left:
        shell.warn(f"warning: {each}")
    shell.say(f"renamed {old} to {new}")


@app.command()
def modgroup(
    context: typer.Context,
    group: Annotated[str, typer.Argument(help="The group.")],
    words: Annotated[list[str], typer.Argument(metavar="add|remove MEMBER [before|after OTHER]")],
) -> None:
    """Add a member to a group, or remove one."""
    shell = shell_of(context)
    changes.change(shell, lambda configuration: change_group(configuration, group, words))
    shell.say(f"group {group}: {' '.join(words)}")


@app.command()
def erase(
    context: typer.Context,
    what: Annotated[str | None, typer.Argument(metavar="[nodes]", help="Also remove the nodes' entries.")] = None,
) -> None:
    """Remove the whole configuration. The nodes' entries stay, unless you add: nodes."""
    shell = shell_of(context)
    if what not in (None, "nodes"):
        raise ShellError(f"{what!r} is not known; expected erase or erase nodes")
    if not shell.collecting and not shell.confirm("Remove all resources, constraints and options?"):
        return  # Collected edits have no effect before their commit.
    changes.change(shell, lambda configuration: configuration.erase(nodes=what is not None))
    shell.say("the configuration is empty")


@app.command()
def verify(context: typer.Context, as_json: AsJson = False) -> None:
    """Check the configuration, and say what is wrong. Exit code 1: there are errors."""
    shell = shell_of(context)
    configuration = reading.current(shell)
    report = verification.print_json if as_json else verification.print_report
    if report(shell, configuration) and not changes.may_commit(shell, configuration):
        raise typer.Exit(1)


@app.command()
def upgrade(
    context: typer.Context, force: Annotated[str | None, typer.Argument(metavar="[force]", hidden=True)] = None
) -> None:
    """Convert the configuration to the newest schema."""
    shell = shell_of(context)
    if shell.pending is not None and shell.pending.changed:
        raise ShellError("there are edits that are not committed; commit or refresh first")
    before = shell.session.query_cib().get("validate-with", "no schema")
    shell.session.apply("upgrade")
    shell.pending = None
    after = shell.session.query_cib().get("validate-with", "")
    shell.say(f"the configuration is of {after} already" if before == after else f"upgraded from {before} to {after}")


@app.command()
def simulate(
    context: typer.Context,
    words: Annotated[
        list[str] | None, typer.Argument(metavar="[scores] [actions] [utilization]", help="What else to show.")
    ] = None,
) -> None:
    """Show what the cluster would do if the current edits were committed."""
    shell = shell_of(context)
    known = ("nograph", "scores", "actions", "utilization")
    for word in words or ():
        if word not in known and word.strip("v"):
            raise ShellError(f"{word!r} is not known; expected {', '.join(known)}")
    root = reading.current(shell).root
    for line in preview.details(root, words or ()):
        shell.say(line)
    shell.show_preview(root)


app.command("ptest", hidden=True)(simulate)


@app.command()
def commit(
    context: typer.Context,
    words: Annotated[list[str] | None, typer.Argument(metavar="[force]", help="Commit despite conflicts.")] = None,
) -> None:
    """Commit the current edits to the cluster."""
    shell = shell_of(context)
    unknown = [word for word in words or () if word not in ("force", "replace")]
    if unknown:
        raise ShellError(f"{unknown[0]!r} is not known; expected commit or commit force")
    if not shell.collecting:
        shell.say("nothing to commit: outside the interactive shell each command commits at once")
        return
    changes.commit(shell, force=bool(words) or shell.force)


@app.command()
def refresh(context: typer.Context) -> None:
    """Drop the current edits, and read the configuration again."""
    shell = shell_of(context)
    shell.pending = None
    shell.say("the configuration was read again")


@app.command("set")
def set_value(
    context: typer.Context,
    path: Annotated[str, typer.Argument(metavar="ID.[OPERATION.][INTERVAL.]NAME", help="vip.ip, web.monitor.timeout")],
    value: Annotated[str, typer.Argument(help="The new value.")],
) -> None:
    """Change the value of an attribute. It must have one already, except the attributes of operations."""
    shell = shell_of(context)
    before = changes.change(shell, SetByPath(path, value).edit)
    owner, _, name = path.rpartition(".")
    declared = Secrets(reading.current(shell).root).declared(owner)
    value, before = (shown(name, each, declared) for each in (value, before))
    shell.say(f"{path}={value}{', was ' + before if before else ''}")


@app.command("get-property")
def get_property(
    context: typer.Context,
    names: Annotated[
        list[str] | None, typer.Argument(metavar="[NAME]...", help="The options. Default: list the names of all.")
    ] = None,
    truth: Annotated[bool, typer.Option("--true", "-t", help="Print the value as true or false.")] = False,
) -> None:
    """Print the values of cluster options, or their defaults."""
    shell = shell_of(context)
    if not names:
        shell.say("\n".join(options.CLUSTER_PROPERTIES))
        return
    configuration = reading.current(shell)
    values = _translate(lambda: [single_values.property_value(configuration, name) for name in names])
    shell.say("\n".join(single_values.as_truth(value) if truth else value for value in values))


@app.command("filter")
def filter_objects(
    context: typer.Context,
    program: Annotated[str, typer.Argument(help="A command line that reads statements and writes them.")],
    objects: Annotated[list[str] | None, typer.Argument(metavar="[ID...]", help="All objects without.")] = None,
) -> None:
    """Change the configuration with a program, such as "sed 's/10s/20s/'".

    The program gets each statement on one line.
    """
    text_editor.filter_text(shell_of(context), program, list(objects or ()))


@app.command("default-timeouts")
def default_timeouts(
    context: typer.Context, objects: Annotated[list[str], typer.Argument(metavar="ID...", help="Primitives.")]
) -> None:
    """Set the timeouts of operations to the values that their agents advise."""
    shell = shell_of(context)
    catalogue = changes.catalogue()
    done = changes.change(
        shell, lambda configuration: single_values.default_timeouts(configuration, objects, catalogue)
    )
    shell.say("\n".join(done) or "the timeouts are as advised")


@app.command("validate-all")
def validate_all(context: typer.Context, resource: Annotated[str, typer.Argument(help="A primitive.")]) -> None:
    """Let a resource's agent check the resource's parameters on this node."""
    shell = shell_of(context)
    shell.need_node("configure validate-all")
    target = DocumentTarget(reading.current(shell).root, check=False)
    done, text = run_by_hand.run(target, resource, "validate-all")
    shell.say(text)
    if not done:
        raise typer.Exit(1)


@app.command()
def schema(
    context: typer.Context,
    name: Annotated[str | None, typer.Argument(metavar="[NAME]", help="Such as pacemaker-3.9.")] = None,
) -> None:
    """Print the configuration's schema, or set it."""
    shell = shell_of(context)
    if name is None:
        shell.say(reading.current(shell).root.get("validate-with", "none"))
        return
    if shell.pending is not None and shell.pending.changed:
        raise ShellError("there are edits that are not committed; commit or refresh first")
    try:
        schemas.declared(etree.Element("cib", {"validate-with": name}))
    except ValueError as error:
        raise ShellError(str(error)) from None
    shell.session.apply("modify", xml=xml.to_text(etree.Element("cib", {"validate-with": name}), pretty=False))
    shell.pending = None
    shell.say(f"the configuration is of {name}")


@app.command()
def graph(
    context: typer.Context,
    words: Annotated[
        list[str] | None, typer.Argument(metavar="[text|dot|svg] [FILE]", help="text, unless said otherwise.")
    ] = None,
) -> None:
    """Draw which resources depend on which: as text, for Graphviz, or as a picture."""
    shell = shell_of(context)
    words = words or []
    given = list(words)
    kind = given.pop(0) if given and given[0] in ("text", "dot", "svg") else "text"
    if given and given[-1] in ("svg", "dot") and len(given) > 1:
        kind = given.pop()
    if len(given) > 1:
        raise ShellError(f"expected one file, not {' '.join(given)!r}: crm configure graph [text|dot|svg] [FILE]")
    if kind == "text" and words[:1] != ["text"] and given:
        kind = {".svg": "svg", ".dot": "dot", ".gv": "dot"}.get(Path(given[0]).suffix, kind)
    found = Dependencies(reading.current(shell).root)
    text = {"text": lambda: "\n".join(drawing.text(found)) + "\n", "dot": lambda: drawing.dot(found)}.get(
        kind, lambda: drawing.svg(found)
    )()
    if not given or given[0] == "-":
        print(text, end="")
        return
    try:
        Path(given[0]).write_text(text, encoding="utf-8")
    except OSError as error:
        raise ShellError(f"cannot write {given[0]}: {error.strerror}") from None
    shell.say(f"written to {given[0]}")


@app.command()
def impact(context: typer.Context, name: Annotated[str, typer.Argument(metavar="OBJECT", help="A resource.")]) -> None:
    """Show which resources cannot run when a resource stops, and because of which constraints."""
    shell = shell_of(context)
    found = Dependencies(reading.current(shell).root)
    if name not in found.needed and f"ticket {name}" not in found.needed:
        raise ShellError(f"there is no resource {name!r}{suggestion(name, list(found.resources))}")
    reached = found.impact(name if name in found.needed else f"ticket {name}")
    if not reached:
        shell.say(f"nothing else depends on {name}")
        return
    shell.say(f"without {name} these cannot run:")
    for each, chain in reached.items():
        shell.say(f"  {each}: {', then '.join(need.reason for need in chain)}")


app.command("rm", hidden=True)(delete)


def is_statement(word: str) -> bool:
    return word.lower() in READERS or word == XML
