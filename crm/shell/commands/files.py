"""Implement `crm files`: list, restore and discard the files that mirrored folders keep."""

import json
import time
from collections.abc import Iterator, Mapping
from typing import Annotated, Any, Final

import typer

from crm.admin.verbs.replicas import kept_files
from crm.admin.verbs.replicas.kept_files import Kept, Mirror, Selection, amount
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import state_of
from crm.shell.cluster.links import table
from crm.shell.commandline.level import make_level
from crm.shell.commands.events import moment_ms
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of

app = make_level("files", "List, restore and discard the files that mirrored folders keep.")

SHOWN: Final = 50
Service = Annotated[str, typer.Argument(metavar="SERVICE", help="The service with the folders.")]
Paths = Annotated[list[str] | None, typer.Argument(metavar="[PATH]...", help="Only these files or folders.")]
Aside = Annotated[bool, typer.Option("--aside", help="Only the versions that no primary has seen.")]
Bin = Annotated[bool, typer.Option("--bin", help="Only what the primary has deleted or replaced.")]
Mass = Annotated[bool, typer.Option("--mass", help="Only the last mass deletion.")]
Since = Annotated[str, typer.Option("--since", metavar="TIME", help="Only what was kept since then: 10m, 14:30...")]
Node = Annotated[str, typer.Option("--node", metavar="NODE", help="Only what this node keeps.")]
Json = Annotated[bool, typer.Option("--json", help="Print JSON.")]
_WHY: Final = {"unseen": "set aside", "deleted": "bin, deleted", "replaced": "bin, replaced"}


@app.command("list")
def show(
    context: typer.Context,
    service: Service,
    paths: Paths = None,
    aside: Aside = False,
    in_bin: Bin = False,
    mass: Mass = False,
    since: Since = "",
    node: Node = "",
    number: Annotated[
        int | None, typer.Option("-n", min=0, help=f"How many to print. Default: {SHOWN}, and all with --json.")
    ] = None,
    as_json: Json = False,
) -> None:
    """List the files that are set aside, and those in the bin, on all nodes."""
    shell, wanted = shell_of(context), _selection(paths, aside, in_bin, mass, since, node)
    limit = SHOWN if number is None and not as_json else number
    mirror, kept = _read(shell, service, wanted, limit)
    if as_json:
        totals = {node: {place: each[place] for place in kept_files.PLACES} for node, each in kept.answers.items()}
        found = {"nodes": totals, "unasked": kept.unasked, "mass_deletions": kept.mass_deletions}
        shell.say(json.dumps({"service": mirror.service, **found, "files": kept.rows[:limit]}, indent=2))
    else:
        shell.say("\n".join(describe(mirror.service, kept, kept.rows[:limit], whole=wanted.is_everything)))


@app.command()
def restore(
    context: typer.Context,
    service: Service,
    paths: Paths = None,
    aside: Aside = False,
    in_bin: Bin = False,
    mass: Mass = False,
    since: Since = "",
    node: Node = "",
    overwrite: Annotated[bool, typer.Option("--overwrite", help="Replace present files. They go to the bin.")] = False,
    to: Annotated[
        str, typer.Option("--to", metavar="FOLDER", help="Copy the files into this new folder of the primary instead.")
    ] = "",
    as_json: Json = False,
) -> None:
    """Put kept files back on the primary, with their owners, modes and empty folders.

    Of each file it takes the newest version; with --since, the one that the file had at that time.
    """
    shell, wanted = shell_of(context), _selection(paths, aside, in_bin, mass, since, node)
    mirror, kept = _chosen(shell, service, wanted)
    if not kept.holders:
        raise ShellError(f"{_none(kept)}; see:  crm files list {mirror.service}")
    done = kept_files.restore(shell.session.target, mirror, wanted, kept, overwrite=overwrite, to=to)
    shell.say(json.dumps(done, indent=2) if as_json else "\n".join(kept_files.outcome(done, to)))
    if left := kept_files.not_restored(done):
        advice = ["--overwrite replaces the present files."] if done["exists"] and not overwrite else []
        advice += ["--to FOLDER copies them elsewhere, so that you can compare them."]
        raise ShellError(f"{left} not restored, and still kept", () if to else tuple(advice))


@app.command()
def discard(
    context: typer.Context,
    service: Service,
    paths: Paths = None,
    aside: Aside = False,
    in_bin: Bin = False,
    mass: Mass = False,
    since: Since = "",
    node: Node = "",
    force: Annotated[bool, typer.Option("--force", "-F", help="Do not ask.")] = False,
    as_json: Json = False,
) -> None:
    """Delete kept files for good."""
    shell, wanted = shell_of(context), _selection(paths, aside, in_bin, mass, since, node)
    _, kept = _chosen(shell, service, wanted)
    if kept.holders and not shell.sure(" ".join((*_totals(kept), "Delete these for good?")), force):
        return
    done = kept_files.discard(shell.session.target, wanted, kept)
    lines = [f"{node} has discarded {amount(total)}" for node, total in done.items()]
    shell.say(json.dumps(done, indent=2) if as_json else "\n".join(lines) or _none(kept))


def describe(service: str, kept: Kept, rows: list[dict[str, Any]], *, whole: bool) -> Iterator[str]:
    yield from _totals(kept) if kept.holders else (_none(kept, "nothing" if whole else "no such file"),)
    for each in kept.mass_deletions if whole and kept.count(place="bin") else ():
        lost = f"{each['root']} lost {each['files']} files"
        yield f"Mass deletion at {_time(each['since_s'])}: {lost} (on {each['node']})."
    if rows:
        yield from table([("KEPT", "NODE", "PLACE", "OWNER", "MODE", "SIZE", "PATH"), *map(_cells, rows)])
    if (more := kept.count() - len(rows)) and rows:
        yield f"  and {more} more; -n prints more, and a path selects some"
    if any(each.get("database") for each in rows):
        yield "The files of a database are restored and discarded only together. One of their paths names all."
    if kept.holders:
        yield f"To put files back:  crm files restore {service} PATH...   (or --aside, --mass, --since TIME)"


def _selection(paths: list[str] | None, aside: bool, in_bin: bool, mass: bool, since: str, node: str) -> Selection:
    if aside and (in_bin or mass):
        raise ShellError("--aside excludes --bin and --mass; expected one place")
    for path in paths or ():
        if not path.startswith("/") or "\n" in path:
            raise ShellError(f"the path is {path!r}; expected an absolute one in one line, such as /srv/shop/uploads")
    since_s = max(1, moment_ms(since, time.time()) // 1000) if since else 0
    return Selection(tuple(paths or ()), "aside" if aside else "bin" if in_bin else "", since_s, mass, node)


def _read(shell: Shell, service: str, wanted: Selection, limit: int | None) -> tuple[Mirror, Kept]:
    shell.need_cluster()
    mirror = kept_files.mirror(state_of(shell.session.target), service)
    kept = kept_files.read(shell.session.target, mirror, wanted, limit)
    if kept.unasked and (wanted.node or len(kept.unasked) == len(mirror.nodes)):
        raise ShellError("; ".join(kept.unasked.values()))
    for why in kept.unasked.values():
        shell.warn(f"{why}. What it keeps is left out.")
    return mirror, kept


def _chosen(shell: Shell, service: str, wanted: Selection) -> tuple[Mirror, Kept]:
    if wanted.is_everything:
        raise ShellError(
            f"which files? Expected a path, --aside, --bin, --mass or --since; see:  crm files list {service}"
        )
    return _read(shell, service, wanted, 0)


def _none(kept: Kept, what: str = "no such file") -> str:
    """Say that nothing was found. A node that cannot be asked may still have the file."""
    where = f" on {', '.join(kept.answers)}, but {', '.join(kept.unasked)} may have some" if kept.unasked else ""
    return f"{what} is kept{where}"


def _totals(kept: Kept) -> Iterator[str]:
    for node, answer in kept.answers.items():
        if kept.count(node, "aside"):
            yield f"{node} has set aside {amount(answer['aside'])} that no primary has seen."
        if kept.count(node, "bin"):
            yield f"{node} has {amount(answer['bin'])} in the bin."


def _cells(row: Mapping[str, Any]) -> tuple[str, ...]:
    size, end = (
        (size_text(row["size"]), "") if row["kind"] == "file" else (row["kind"], "/" * (row["kind"] == "folder"))
    )
    place = _WHY[row["why"]] + ", database" * bool(row.get("database"))
    return _time(row["kept"]), row["node"], place, row["owner"], row["mode"], size, row["path"] + end


def _time(seconds: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(seconds))
