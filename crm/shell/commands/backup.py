"""Implement `crm backup`: back up the whole site with restic, prove the backups, and restore them."""

import os
import time
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import Annotated, Final

import typer

from agents.backup import retention
from agents.backup.layout import Backup, Reason
from agents.backup.repository import CREDENTIALS, Repository, check_place, read_credentials
from crm.admin.verbs import backups, secrets
from crm.admin.verbs.replicas.replication import size_text
from crm.cib.records import backups as records
from crm.cib.records.backups import Topic
from crm.health.backups import Standing, ago, list_standings
from crm.shell import for_programs, textfile
from crm.shell.cluster.backing_up import PasswordFile, read_password
from crm.shell.cluster.backup_file import LEAST_PASSWORD
from crm.shell.cluster.level import CONFIG, ConfigPath
from crm.shell.cluster.links import table
from crm.shell.commandline.level import make_level
from crm.shell.commands.events import moment_ms
from crm.shell.for_programs import AsJson
from crm.shell.run_workflow import Dialog, carry_out
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
from crm.workflows.backup import orders, restoring, saving
from crm.workflows.backup import setup as setting_up
from crm.workflows.backup.restoring import Choice, format_time
from crm.workflows.driver.plan import Report
lazy from crm.shell.cluster import rebuilding

app = make_level("backup", "Back up the whole site, and restore a service or all of it.")

SHOWN: Final = 30
Services = Annotated[list[str] | None, typer.Argument(metavar="[SERVICE]...", help="Default: all.")]
Credentials = Annotated[
    str, typer.Option("--credentials-file", metavar="FILE", help="The keys for S3. Default: the variables AWS_*.")
]
Time = Annotated[str, typer.Option("--time", metavar="TIME", help="The last backup up to then: 2h, 14:30...")]
Site = Annotated[str, typer.Option("--site", metavar="ID", help="The backups of this site in the repository.")]
Scratch = Annotated[str, typer.Option("--scratch", metavar="FOLDER", help="Room for a copy of the largest service.")]
_REASONS: Final = {Reason.PERSON: "by hand", Reason.UPDATE: "before an update", Reason.RESTORE: "before a restore"}


@app.command()
def setup(
    context: typer.Context,
    place: Annotated[str, typer.Argument(metavar="[REPOSITORY]", help="A folder, sftp:... or s3:...")] = "",
    password_file: PasswordFile = "",
    credentials_file: Credentials = "",
    every: Annotated[str, typer.Option("--every", metavar="TIME", help="Time between backups. Default: 1h.")] = "",
    prove_every: Annotated[
        str, typer.Option("--prove-every", metavar="TIME", help="That of proofs. Default: 1d.")
    ] = "",
    keep: Annotated[str, typer.Option("--keep", metavar="COUNTS", help=f"Default: '{retention.DEFAULT}'.")] = "",
    scratch: Scratch = "",
    as_json: AsJson = False,
) -> None:
    """Let the cluster back up all its services, and make and prove the first backup.

    Without a repository, this changes only the given options.

    Example: crm backup setup sftp:backup@192.0.2.9:/srv/site --password-file pw
    """
    shell, options = shell_of(context), setting_up.check_options(every, prove_every, keep, scratch)
    if place:
        repository = _read_repository(place, password_file, credentials_file, new=True)
    elif password_file or credentials_file:
        raise ShellError("other credentials need the repository, too; expected:  crm backup setup REPOSITORY ...")
    else:
        now = orders.need_settings(shell.live.query_cib())
        values = {each: secrets.value_of(shell.live, now.id, each) for each in now.stashed}
        repository = Repository(now.repository, **values, region=now.parameters.get("region", ""))
    wish = setting_up.Wish(repository, options)
    carry_out(
        Dialog(shell), lambda target, configuration: setting_up.plan(target, configuration, wish), as_json=as_json
    )


@app.command("list")
def show(
    context: typer.Context,
    service: Annotated[str, typer.Argument(metavar="[SERVICE]", help="Default: all.")] = "",
    site: Site = "",
    number: Annotated[
        int | None, typer.Option("-n", min=0, help=f"How many. Default: {SHOWN}; all with --json.")
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Show the age of each service's last backup and proof, and list the backups."""
    shell = shell_of(context)
    settings = orders.need_settings(cib := shell.live.query_cib())
    service = _spell(shell, service) if service else ""
    standings = [each for each in list_standings(cib) if service in ("", each.service) and site in ("", settings.site)]
    if not as_json:  # These need no repository.
        shell.say("\n".join((f"{settings.repository}, site {site or settings.site}", *_describe_ages(standings))))
    found, sites = orders.list_backups(shell.live, service, site)
    if site and site not in sites:
        raise ShellError(f"the repository has no site {site}; it has {', '.join(sites) or 'no backups'}")
    shown = found[::-1][: SHOWN if number is None and not as_json else number]
    if as_json:
        facts = {"repository": settings.repository, "site": settings.site, "sites": sites}
        for_programs.answer(**facts, services=[*map(asdict, standings)], backups=[*map(asdict, shown)])
        return
    proven = {each.text for each in records.read(cib, Topic.PROVEN).values()}
    for line in _describe(found, shown, proven):
        shell.say(line)
    for other in (each for each in sites if each != (site or settings.site)):
        shell.say(f"The site {other} has backups up to {format_time(sites[other])}:  crm backup list --site {other}")


def _describe_ages(standings: Sequence[Standing]) -> Iterator[str]:
    now_s, failures = int(time.time()), [each.unsaved or each.unproven for each in standings]
    rows = [
        (each.service, ago(each.saved_s, now_s), ago(each.proven_s, now_s), why)
        for each, why in zip(standings, failures, strict=True)
    ]
    yield from table([("SERVICE", "LAST BACKUP", "LAST PROOF", "FAILURE" * any(failures)), *rows]) if rows else ()


def _describe(found: Sequence[Backup], shown: Sequence[Backup], proven: set[str]) -> Iterator[str]:
    large = {each for series in retention.by_service(found) for each in retention.before_shrinking(series)}

    def cells(each: Backup) -> tuple[str, ...]:
        notes = _REASONS.get(each.reason, ""), "proven" * (each.id in proven), "before it shrank" * (each.id in large)  # type: ignore[call-overload]
        amount = (f"{each.files:,}", size_text(each.size)) if each.files else ("", "")
        return each.id, format_time(each.time_s), each.service, *amount, ", ".join(filter(None, notes))

    if shown:
        yield ""
        yield from table([("ID", "TIME", "SERVICE", "FILES", "SIZE", ""), *map(cells, shown)])
    if len(found) > len(shown):
        yield f"  and {len(found) - len(shown)} older ones; -n prints more"


@app.command()
def now(context: typer.Context, services: Services = None, as_json: AsJson = False) -> None:
    """Make a backup now. It stays for at least 30 days."""
    shell = shell_of(context)
    orders.need_settings(cib := shell.live.query_cib())
    _end(shell, saving.save(shell.live, orders.choose_entries(cib, services or ()), Reason.PERSON, shell.warn), as_json)


@app.command()
def prove(context: typer.Context, services: Services = None, as_json: AsJson = False) -> None:
    """Restore the last backup into a scratch folder, compare its files, and open its databases."""
    shell = shell_of(context)
    orders.need_settings(cib := shell.live.query_cib())
    _end(shell, saving.prove(shell.live, orders.choose_entries(cib, services or ()), shell.warn), as_json)


@app.command()
def tidy(context: typer.Context, as_json: AsJson = False) -> None:
    """Check the repository, and remove the backups that the retention does not keep. The cluster does this daily."""
    shell = shell_of(context)
    _end(shell, saving.tidy(shell.live), as_json)


@app.command()
def restore(
    context: typer.Context,
    service: Annotated[str, typer.Argument(metavar="SERVICE", help="The service or database.")],
    when: Time = "",
    identity: Annotated[str, typer.Option("--id", metavar="ID", help="This backup of crm backup list.")] = "",
    undo: Annotated[bool, typer.Option("--undo", help="The data that the last restore has replaced.")] = False,
    site: Site = "",
    to: Annotated[str, typer.Option("--to", metavar="FOLDER", help="Only copy them into this new folder.")] = "",
    paths: Annotated[list[str] | None, typer.Option("--path", metavar="PATH", help="With --to: only this.")] = None,
    database: Annotated[str, typer.Option("--database", metavar="NAME", help="With --to: this one, as SQL.")] = "",
    as_json: AsJson = False,
) -> None:
    """Take a service back to a backup, on all its copies. Its present data are saved first. Default: the last backup.

    Example: crm backup restore shop --time 14:30
    """
    shell = shell_of(context)
    if sum(map(bool, (when, identity, undo))) > 1:
        raise ShellError("expected only one of --time, --id and --undo")
    choice = Choice(_read_time(when), identity, undo, site)
    if to:
        _copy(shell, service, choice, to, paths or [], database, as_json=as_json)
    elif paths or database:
        raise ShellError("a part is restored only to another place; expected --to FOLDER")
    else:
        carry_out(Dialog(shell), lambda target, now: restoring.plan(target, now.base, service, choice), as_json=as_json)


def _copy(
    shell: Shell, service: str, choice: Choice, to: str, paths: list[str], database: str, *, as_json: bool
) -> None:
    if paths and database:
        raise ShellError("expected either --path or --database")
    for path in (each for each in paths if not each.startswith("/") or "\n" in each or not each.strip("/")):
        raise ShellError(f"the path is {path!r}; expected an absolute one in one line, such as /srv/shop/uploads")
    orders.need_settings(cib := shell.live.query_cib())
    backup, _ = restoring.find_backup(shell.live, cib, name := _spell(shell, service), choice)
    node, wanted = orders.this_node(shell.live), ["/" + os.path.normpath(each).strip("/") for each in paths]
    values = {"service": name, "backup": backup.id, "to": str(Path(to).absolute()), "paths": wanted}
    made = orders.ask(shell.live, node, "copy", **values, database=database)["made"]
    _end(shell, Report(tuple(f"{node} has {each}, as of {format_time(backup.time_s)}" for each in made)), as_json)


@app.command()
def rebuild(
    context: typer.Context,
    place: Annotated[str, typer.Argument(metavar="REPOSITORY", help="That of crm backup setup.")],
    password_file: PasswordFile = "",
    credentials_file: Credentials = "",
    when: Time = "",
    site: Site = "",
    name: Annotated[str, typer.Option("--as", metavar="NAME", help="This node's name. Default: the host name.")] = "",
    address: Annotated[
        str, typer.Option("--address", metavar="ADDRESS", help="This node's address for a second one.")
    ] = "",
    public: Annotated[
        str, typer.Option("--public-address", metavar="ADDRESS", help="The one for DNS names. Default: --address.")
    ] = "",
    ips: Annotated[list[str] | None, typer.Option("--ip", metavar="OLD=NEW", help="A service's new address.")] = None,
    scratch: Scratch = "",
    config: ConfigPath = CONFIG,
) -> None:
    """Make this new server the site: install what the services need, restore them, and move their DNS names.

    The old servers must be off. This one cannot fence them.
    """
    repository = _read_repository(place, password_file, credentials_file, new=False)
    setting_up.check_options("", "", "", scratch)
    wish = rebuilding.Wish(repository, _read_time(when), site, name, address, public, ips or (), scratch, config)
    rebuilding.rebuild(shell_of(context), wish)


def _spell(shell: Shell, service: str) -> str:
    """Return the name under which a service is backed up. One that has left the cluster still has its backups."""
    cib = shell.live.query_cib()
    known = {each.get("id") for each in cib.iterfind("configuration/resources//*")}
    is_present = service in known or any(each.name == service for each in backups.list_entries(cib))
    return orders.choose_entries(cib, [service])[0].name if is_present else service


def _read_time(text: str) -> int:
    return max(1, moment_ms(text, time.time()) // 1000) if text else 0


def _read_repository(place: str, password_file: str, credentials_file: str, *, new: bool) -> Repository:
    try:
        check_place(place)
    except ValueError as error:
        raise ShellError(str(error)) from None
    keys = {field: value for name, field in CREDENTIALS.items() if (value := os.environ.get(name))}
    try:
        keys = read_credentials(textfile.secret(credentials_file).splitlines()) if credentials_file else keys
    except ValueError as error:
        raise ShellError(f"{credentials_file}, {error}") from None
    password = read_password(password_file, new=new)
    if len(password) < LEAST_PASSWORD or password != password.strip():
        raise ShellError(f"expected a password of at least {LEAST_PASSWORD} characters, without blanks at its ends")
    try:
        return Repository(place, password, **(keys if place.startswith("s3:") else {}))
    except ValueError as error:
        raise ShellError(str(error)) from None


def _end(shell: Shell, report: Report, as_json: bool) -> None:
    if as_json:
        for_programs.answer(good=not report.failures, done=report.done, failures=report.failures)
    elif report.done:
        shell.say("\n".join(report.done))
    if report.failures:
        raise ShellError(report.failures[0], report.failures[1:])
