"""Implement `crm cluster backup` and `restore`: save the whole cluster to one encrypted file, and create a new cluster
from it.

The file has this node's vigil.toml, the keys, the arbiter's certificate, the CIB with all passwords, the secret
parameters, and the availability record. `restore` runs on each new node. It puts all files in place before the daemons
start, so that no resource starts without its secrets.
"""

import getpass
import sys
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any

import typer
from lxml import etree

from agents.common.foreign_text import command_line
from crm.cib import ownership, xml
from crm.shell import textfile
from crm.shell.cluster.init_and_join import RUNS, OnlyFiles, check_replaceable, run_afterwards, warn_of_addresses
from crm.shell.cluster.level import CONFIG, ConfigPath, Force, app, program
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from agents.common.ipc.errors import ApiError
lazy from crm import config as configuration
lazy from crm.admin.verbs.replicas.databases import doubted
lazy from crm.cib.records import certificates
lazy from crm.cib.replication.store import CibStore
lazy from crm.config import Config
lazy from crm.health.availability import record, report
lazy from crm.shell.cluster import backup_file, daemons, first_cib, secret_files, setup
lazy from crm.workflows.protect.data import resources

PasswordFile = Annotated[
    str,
    typer.Option(
        "--password-file",
        metavar="FILE",
        help="File with the password in its first line; `-`: standard input. Default: ask.",
    ),
]


@app.command()
def backup(
    context: typer.Context,
    file: Annotated[Path, typer.Argument(help="The file to write.")],
    password_file: PasswordFile = "",
    config: ConfigPath = CONFIG,
    force: Force = False,
) -> None:
    """Write the cluster's settings, keys, configuration and secrets to one encrypted file."""
    shell = shell_of(context)
    document = _collect(shell, config)
    data = backup_file.pack(document, read_password(password_file, new=True))
    setup.write_all([setup.File(file.absolute(), data, 0o600)], force=force or shell.force)
    shell.say(
        f"{file}: cluster {document['cluster']}, {len(data)} bytes, encrypted. "
        f"Keep it and its password in different places"
    )
    shell.say(
        f"to create the cluster from it, on each new node:  {program()} cluster restore {command_line([file.name])}"
    )
    if names := _on_volumes(document):
        shell.warn(f"the file has no data of {names}. To save those, too:  crm help guide/backup")


def _collect(shell: Shell, config: str) -> dict[str, Any]:
    """Return everything that a new cluster needs. If the daemons do not run, read it from this node's disk.

    Raise ShellError if a secret is missing on this node, because the backup would be incomplete.
    """
    if running := daemons.answers(shell.live):
        cib = shell.live.query_cib()
        secrets, missing = secret_files.read(cib, secret_files.by_daemon(shell.live))
    else:
        cib = _stored_cib(daemons.load(config).state_dir / "cib")
        secrets, missing = secret_files.read(cib, secret_files.from_disk())
        shell.warn("the daemons of this node do not run: the backup has the configuration from its disk")
    if missing:
        raise ShellError(
            f"this node does not have the secret values of {', '.join(missing)}; "
            f"make the backup on a node that has them, or give them to all: crm resource secret ... sync"
        )
    ownership.take(cib, (ownership.Kind.UPDATE,))  # New machines are not half updated.
    status = cib.find(xml.STATUS)
    if status is not None:
        status.clear()
    try:
        loaded = configuration.load(config)
        certificate = loaded.quorum.tie_breaker.certificate
        return {
            "cluster": loaded.cluster_name,
            "made_s": int(time.time()),
            "vigil.toml": Path(config).read_text("utf-8-sig"),
            "keys": textfile.secret(str(loaded.key_file)),
            "certificate": Path(certificate).read_text("ascii") if certificate else "",
            "cib": xml.to_bytes(cib).decode(),
            "secrets": secrets,
            "availability": _availability(shell, loaded.state_dir, running=running),
        }
    except configuration.ConfigError as error:
        raise ShellError(f"{config} cannot be used", tuple(str(error).splitlines())) from None
    except OSError as error:
        raise ShellError(f"cannot read {error.filename}: {error.strerror}") from None


def _availability(shell: Shell, state_dir: Path, *, running: bool) -> str:
    """Return the availability record in its stored form. The rest of a backup is worth having without it."""
    stored = [str(each) for each in state_dir.glob(record.FOLDER)]
    try:
        known = report.of_cluster(shell.live) if running else report.of_files(stored)
    except ApiError as error:
        shell.warn(f"the backup lacks the availability record: {error.message}")
        return ""
    return record.encode(record.merged(known.pieces))


def _availability_files(document: dict[str, Any], state_dir: Path) -> list[setup.File]:
    """Return the files of the availability record. A day that this machine has already keeps what it knows."""
    files = []
    for name, pieces in record.by_day(record.decode(str(document.get("availability", "")))).items():
        path = state_dir / record.FOLDER / name
        own = record.decode(path.read_text("ascii", "replace")) if path.exists() else []
        files.append(setup.File(path, record.encode(record.merged((*own, *pieces))), 0o600))
    return files


def _stored_cib(folder: Path) -> etree._Element:
    """Return the newest undamaged CIB on this node's disk. Raise ShellError if there is none."""
    store = CibStore(folder)
    versions = store.history() if folder.is_dir() else []
    if not versions:
        raise ShellError(
            f"the daemons of this node do not run, and {folder} has no configuration that this user can read"
        )
    return store.read(versions[0].serial)


@app.command()
def restore(
    context: typer.Context,
    file: Annotated[Path, typer.Argument(help="The backup file.")],
    this: Annotated[str, typer.Option("--as", help="The name of this node. Default: the host name.")] = "",
    node: Annotated[
        list[str] | None,
        typer.Option("--node", help="New addresses of a node: NAME=ADDRESS[,ADDRESS]."),
    ] = None,
    password_file: PasswordFile = "",
    to: Annotated[str, typer.Option("--to", help="Where to write the configuration.")] = CONFIG,
    only_files: OnlyFiles = False,
    force: Force = False,
) -> None:
    """Create the cluster of a backup on new machines. Run this on each of them. If it fails, nothing is changed."""
    shell = shell_of(context)
    try:
        data = textfile.limited(file, backup_file.MAX_BYTES)
    except OSError as error:
        raise ShellError(f"cannot read {file}: {error.strerror}") from None
    check_replaceable(to, force=True, restarts=False)  # Otherwise the advice below would be for a node at work.
    document = backup_file.unpack(data, read_password(password_file, new=False))
    made = _as_here(document, this, node or ())
    files = _files(document, made, Path(to).absolute())
    accepted = _accepted_certificates(str(document["cib"]))
    running = run_afterwards(shell, to, only_files)
    secrets = secret_files.files(document.get("secrets") or {})
    over = [*secrets, *_availability_files(document, made.state_dir)]
    setup.write_all(files, force=force or shell.force, then=first_cib.signed(made, running), over=over)
    warn_of_addresses(shell, made)
    when = time.strftime("%Y-%m-%d %H:%M", time.localtime(document.get("made_s", 0)))
    shell.say(f"{made.node.name} is part of cluster {made.cluster_name}, with the configuration of {when}")
    for line in accepted:
        shell.say(line)
    others = [entry.name for entry in made.nodes if entry.name != made.node.name]
    if others:
        shell.say(f"the same command follows on {' and '.join(others)}")
    shell.say(RUNS if running else "start it:  crm cluster start")
    if names := _on_volumes(document):
        shell.warn(f"new machines have no volume for {names}. To rebuild such a site:  crm help guide/backup")


def _on_volumes(document: dict[str, Any]) -> str:
    """Return the services of a backup whose data are on volumes."""
    return ", ".join(each.service for each in resources.every(xml.parse(str(document["cib"]).encode())))


def _accepted_certificates(cib: str) -> list[str]:
    """Return lines about the certificates in a backup. It cannot know which of them were revoked later."""
    today = time.strftime("%Y-%m-%d", time.gmtime())
    valid = [each for each in certificates.listed(xml.parse(cib)) if each.until >= today]
    if not valid:
        return []
    return [
        "the cluster accepts these certificates, also if they were revoked after the backup:",
        *(f"  {each.number}  {each.user}  until {each.until}" for each in valid),
        "to revoke one:  crm cluster certificate --revoke NUMBER",
    ]


def _as_here(document: dict[str, Any], this: str, moved: Sequence[str]) -> Config:
    """Return the configuration for this machine, with the nodes' new addresses."""
    try:
        given = configuration.loads(str(document["vigil.toml"]), "vigil.toml of the backup")
        addresses = dict(each.partition("=")[::2] for each in moved)
        known = {entry.name: entry for entry in given.nodes}
        if strange := {*addresses, *filter(None, [this])} - known.keys():
            raise ShellError(f"the cluster has no node {', '.join(sorted(strange))}; it has {', '.join(known)}")
        text = setup.with_addresses(given, {name: words.split(",") for name, words in addresses.items()})
        given = configuration.loads(text, "vigil.toml of the backup")
        made = configuration.for_node(given, this or setup.own_name(list(known)))
    except configuration.ConfigError as error:
        raise ShellError("the configuration of the backup cannot be used", tuple(str(error).splitlines())) from None
    except KeyError as error:
        raise ShellError(f"the backup has no {error}") from None
    setup.check_address(made)
    return made


def _files(document: dict[str, Any], made: Config, place: Path) -> list[setup.File]:
    """Return all files of this node. Raise ShellError if the node already has a cluster's configuration."""
    cib = made.state_dir / "cib" / "cib.xml"
    if cib.exists():
        raise ShellError(
            f"this machine has the configuration of a cluster in {cib.parent}; "
            f"remove that folder first if nobody needs it"
        )
    files = [
        setup.File(place, configuration.render(made), 0o644),
        setup.File(Path(made.key_file), str(document["keys"]), 0o600),
        setup.File(cib, doubted(str(document["cib"])), 0o600, cib.parent),
    ]
    if document.get("certificate"):
        files.append(setup.File(Path(made.quorum.tie_breaker.certificate), str(document["certificate"]), 0o600))
    return files


def read_password(file: str, *, new: bool) -> str:
    """Return the password, from a file or from the terminal. Raise ShellError if there is neither."""
    if file:
        # A stored backup of 0.6.0 may have its password from a file in UTF-16 without a mark.
        return textfile.secret(file, first_line=True, with_nul=not new)
    if not sys.stdin.isatty():
        raise ShellError("the backup is encrypted: name a file with its password (--password-file FILE)")
    given = getpass.getpass("Password of the backup: ")
    if new and getpass.getpass("Once more: ") != given:
        raise ShellError("the two passwords differ; nothing was written")
    return given
