"""Implement `crm cib`: try changes on shadows (copies of the CIB), list earlier versions of the configuration, and go
back to one."""

import os
from contextlib import closing
from itertools import count
from pathlib import Path
from typing import Annotated, Any, Final

import typer
from lxml import etree

from crm.admin.commands import risks
from crm.admin.commands.costs import Client, Stance, sentences
from crm.admin.editing import difference
from crm.admin.editing.configuration import Configuration
from crm.admin.editing.rollback import former_nodes, rolled_back
from crm.api import shadows
from crm.api.shadows import LIVE
from crm.cib import xml
from crm.forecast.review import preview
from crm.forecast.review.command import Review
from crm.shell import changes, named_risks
from crm.shell import commit as committing
from crm.shell.commandline.level import make_level
from crm.shell.records import policy_inputs, versions
from crm.shell.session import CIB_FILE, FileSession, LiveSession, Session, ShellError, shadow_path, shadow_session
from crm.shell.shell import Shell, shell_of

app = make_level("cib", "Try changes on copies of the CIB, and go back to earlier versions.")

SHOWN: Final = 20
"""Default number of versions that `history` prints."""
MAX_NAMES: Final = 6

Name = Annotated[str, typer.Argument(metavar="NAME", help="The name of a shadow.")]


@app.command()
def new(
    context: typer.Context,
    words: Annotated[
        list[str] | None,
        typer.Argument(metavar="[NAME] [empty] [force]", help="The new shadow's name. Default: a generated name."),
    ] = None,
    empty: Annotated[bool, typer.Option("--empty", help="Begin with an empty configuration.")] = False,
    force: Annotated[bool, typer.Option("--force", "-F", help="Replace an existing shadow with that name.")] = False,
) -> None:
    """Copy the CIB to a new shadow, and work on it from now on."""
    shell = shell_of(context)
    given = list(words or ())
    names = [word for word in given if word not in ("withstatus", "empty", "force")] or [_free_name()]
    if len(names) > 1:
        raise ShellError(f"a shadow has one name, not {' '.join(names)!r}; expected crm cib new [NAME] [empty] [force]")
    name = names[0]
    path = shadow_path(name)
    if path.exists() and not (force or shell.force or "force" in given):
        raise ShellError(f"there is a shadow {name!r} already (--force overwrites it)")
    if empty or "empty" in given:
        _write(path, xml.empty())
        _base(name).unlink(missing_ok=True)
    else:
        _begin(name, shell.session.query_cib())
    _use(shell, name)


def _free_name() -> str:
    known = shadows.names()
    return next(name for number in count(1) if (name := f"shadow-{number}") not in known)


@app.command("import")
def import_file(
    context: typer.Context,
    file: Annotated[str, typer.Argument(metavar="FILE|NUMBER", help="A CIB, or the input of a decision.")],
    name: Annotated[
        str | None, typer.Argument(metavar="[NAME]", help="The new shadow's name. Default: the name of the file.")
    ] = None,
) -> None:
    """Make a shadow from a CIB in a file, and work on it from now on."""
    shell = shell_of(context)
    chosen = name or Path(file).name.partition(".")[0]
    path = shadow_path(chosen)
    if path.exists() and not shell.force:
        raise ShellError(f"there is a shadow {chosen!r} already (--force overwrites it)")
    _write(path, policy_inputs.read(shell, file))
    _base(chosen).unlink(missing_ok=True)
    _use(shell, chosen)


def _live(shell: Shell) -> Session:
    """Return the session that shadows are copied from and committed to: the cluster, or the file in `CIB_file`."""
    path = os.environ.get(CIB_FILE)
    return shell.guarded(FileSession(path) if path else LiveSession(shell.run_dir))


def _begin(name: str, cib: etree._Element) -> None:
    _write(shadow_path(name), cib)
    _write(_base(name), cib)


def _base(name: str) -> Path:
    """Return the path of the CIB that the shadow was copied from. The file does not exist if the shadow began empty."""
    return Path(shadows.base_of(name))


def _write(path: Path, cib: etree._Element) -> None:
    try:
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o700)
        path.touch(mode=0o600)
        path.write_text(xml.to_text(cib), encoding="utf-8")
    except OSError as error:
        raise ShellError(f"cannot write {path}: {error.strerror}") from None


@app.command()
def reset(context: typer.Context, name: Name) -> None:
    """Make a shadow a copy of the live CIB again."""
    shell = shell_of(context)
    shadow_session(name)
    with closing(_live(shell)) as live:
        _begin(name, live.query_cib())
    shell.say(f"the shadow {name} is what is live")


@app.command()
def use(
    context: typer.Context,
    name: Annotated[str, typer.Argument(help="A shadow, or live.")] = LIVE,
    status: Annotated[str, typer.Argument(metavar="[withstatus]", hidden=True)] = "",
) -> None:
    """Work on a shadow from now on, or on the live CIB again (interactive)."""
    _use(shell_of(context), name)


def _use(shell: Shell, name: str) -> None:
    if name == LIVE:
        shell.use(LiveSession(shell.run_dir))
        shell.say("commands now work on the live CIB")
        return
    session = shadow_session(name)
    shell.use(session)
    if shell.interactive:
        shell.say(
            f"commands now work on the shadow {name}; 'cib use live' ends it, "
            f"'cib commit {name}' writes it to the cluster"
        )
    else:
        shell.say(f"the shadow {name} is {session.path}; work on it with: {shadows.ENV_SHADOW}={name} crm ...")


@app.command("list")
def list_shadows(context: typer.Context) -> None:
    """List the shadows."""
    for name in shadows.names():
        shell_of(context).say(name)


@app.command()
def delete(context: typer.Context, name: Name) -> None:
    """Remove a shadow."""
    path = shadow_session(name).path
    shell = shell_of(context)
    if isinstance(shell.session, FileSession) and shell.session.path == path:
        raise ShellError(f"the shadow {name} is in use; 'cib use live' first")
    path.unlink()
    _base(name).unlink(missing_ok=True)
    shell.say(f"removed the shadow {name}")


@app.command()
def diff(
    context: typer.Context,
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[A] [B]",
            help=(
                "Each is live, the number of a version, or a shadow. Default for B: live. Without A and B: "
                "the last change."
            ),
        ),
    ] = None,
) -> None:
    """Show the differences between two configurations."""
    shell = shell_of(context)
    given = list(names or ())
    if len(given) > 2:
        raise ShellError(f"only two can be compared, not {' '.join(given)!r}; expected crm cib diff [A] [B]")
    with closing(_live(shell)) as live:
        if not given:
            given = _last_change(shell, live)
        one, two = given if len(given) == 2 else _in_order(given[0])
        lines = difference.unified(versions.named(live, one), versions.named(live, two), (one, two))
    shell.say("\n".join(lines) if lines else "no difference")


def _in_order(name: str) -> tuple[str, str]:
    """Return `name` and `live` in the order of their age. An earlier version comes before `live`, a shadow after it."""
    return (name, LIVE) if name.isdigit() else (LIVE, name)


def _last_change(shell: Shell, live: Session) -> list[str]:
    """Return the names of the configurations to compare: live and the shadow in use, else the last change."""
    if isinstance(shell.session, FileSession):
        return [LIVE, shell.session.name]
    after, before = next(iter(_changes(live.call("cib.history")["versions"])), (None, None))
    if after is None or before is None:
        raise ShellError("there is no earlier version of the configuration on this node")
    return [str(before["serial"]), str(after["serial"])]


def _changes(found: list[dict[str, Any]], *, records: bool = False) -> list[tuple[dict[str, Any], Any]]:
    """Return each version with the one before it, or with None. `records`: also those that agents have made."""
    pairs = zip(found, [*found[1:], None], strict=False)
    return [(after, before) for after, before in pairs if records or not after.get("only_records")]


@app.command()
def history(
    context: typer.Context,
    number: Annotated[int, typer.Option("-n", min=1, help="How many to print.")] = SHOWN,
    records: Annotated[
        bool, typer.Option("--records", help="Also list the last versions in which only records of agents changed.")
    ] = False,
) -> None:
    """List the versions of the configuration on this node's disk: when, by whom, and what changed."""
    shell = shell_of(context)
    with closing(LiveSession(shell.run_dir)) as live:
        answer = live.call("cib.history")
        found = _changes(answer["versions"], records=records)
        serials = {each["serial"] for pair in found[:number] for each in pair if each}
        documents = {serial: versions.named(live, str(serial)) for serial in serials}
    shell.say(f"on {answer['node']}, {len(found)} versions, the newest is the one in use:")
    for each, before in found[:number]:
        document = documents[each["serial"]]
        changed = difference.changed_objects(documents[before["serial"]], document) if before else ["..."]
        what = ", ".join(changed[:MAX_NAMES]) + (
            f" and {len(changed) - MAX_NAMES} more" if len(changed) > MAX_NAMES else ""
        )
        client = document.get("update-client") or "the cluster"
        who = document.get("update-user") or client
        if who != client and "(" in client:
            who += f" via {client}"  # the client's name includes the reason that was given
        where = f" on {origin}" if (origin := document.get("update-origin")) else ""
        if each.get("only_records"):
            who, where = "the cluster", ""
        shell.say(
            f"  {each['serial']:>5}  {versions.when(each['written'])}  {each['version']:<10} {who}{where}: "
            f"{what or 'no object'}"
        )


@app.command()
def rollback(
    context: typer.Context,
    number: Annotated[int, typer.Argument(metavar="N", help="The number of a version; crm cib history prints them.")],
    show_only: Annotated[
        bool,
        typer.Option("--preview", help="Change nothing, but show the differences and what the cluster would do."),
    ] = False,
    force: Annotated[bool, typer.Option("--force", "-F", help="Do not ask.")] = False,
) -> None:
    """Go back to an earlier version of the configuration. The nodes and their names stay as they are."""
    shell = shell_of(context)
    with shell.previewing(show_only), closing(shell.guarded(LiveSession(shell.run_dir))) as live:
        current, earlier = live.query_cib(), versions.named(live, str(number))
        wanted = rolled_back(current, earlier)
        lines = difference.unified(current, wanted, (LIVE, str(number)))
        if not lines:
            shell.say(f"the configuration is that of version {number}")
            return
        shell.say("\n".join(lines))
        changes.judge_prepared(shell, Review(current, wanted, cluster=live, erased=True).problems())
        if shell.preview:
            with shell.forcing(force):
                changes.tell_consequences(shell, current, wanted)
        for line in preview.report(wanted):
            shell.say(line)
        found = Review(current, wanted, thorough=True, cluster=live)
        named_risks.require(shell, found.risks(), force=force, asks=True)
        cost = _cost(found, earlier)
        if not shell.sure(f"{cost} Go back to version {number}?".lstrip(), force, cost=cost):
            return
        committing.replace(live, current, wanted)
        risks.record(live, found.risks())
    shell.say(f"the configuration of version {number} is live")
    changes.await_edit(shell, current, wanted)


def _cost(found: Review, earlier: etree._Element) -> str:
    """Return sentences about what the cluster loses by a return to an earlier version."""
    costs = found.costs(Client.SHELL_IN_SCRIPT.kinds(Stance.WARNS, Stance.REFUSES))
    return f"{former_nodes(found.before, earlier)} {sentences(costs)}".strip()


@app.command()
def commit(
    context: typer.Context,
    name: Annotated[str | None, typer.Argument(help="The shadow. Default: the one in use.")] = None,
    force: Annotated[
        bool,
        typer.Option("--force", "-F", help="Do not ask, and overwrite objects that others have changed meanwhile."),
    ] = False,
) -> None:
    """Apply the changes of a shadow to the live CIB. Changes that others made in the meantime stay."""
    shell = shell_of(context)
    if name is None:
        if not isinstance(shell.session, FileSession):
            raise ShellError("no shadow is in use; expected cib commit NAME")
        name = shell.session.name
    shadow = shadow_session(name).query_cib()
    with closing(_live(shell)) as live:
        current = live.query_cib()
        configuration = Configuration(FileSession(_base(name)).query_cib() if _base(name).is_file() else current)
        configuration.replace_with(shadow)
        try:
            if xml.configuration_digest(configuration.base) != xml.configuration_digest(current):
                configuration = committing.rebase(configuration, current, force=force or shell.force)
            changes.judge_prepared(shell, Review(current, configuration.root, cluster=live).problems())
            with shell.forcing(force):
                changes.tell_consequences(shell, current, configuration.root)
            committing.commit(live, configuration, force=force or shell.force)
        except committing.ConflictError as conflict:
            raise ShellError(
                f"the cluster's configuration was changed since the shadow was made, the same objects as in it; "
                f"crm cib commit --force {name} "
                f"overwrites them, crm cib reset {name} begins anew",
                conflict.items,
            ) from None
        if _base(name).is_file():
            _write(_base(name), shadow)
    shell.say(f"the configuration of the shadow {name} is live")
    changes.await_edit(shell, current, configuration.root)


@app.command()
def version(context: typer.Context) -> None:
    """Print the version of the CIB: admin_epoch.epoch.num_updates."""
    shell = shell_of(context)
    shell.say(str(xml.version(shell.session.query_cib())))
