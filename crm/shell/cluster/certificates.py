"""Implement `crm cluster certificate`: certificates for users on other machines, and for remote nodes."""

import datetime
from pathlib import Path
from typing import Annotated, Any, Final

import typer
lazy from cryptography import x509
lazy from cryptography.hazmat.primitives import hashes

from crm.admin.verbs.target import edit
from crm.cib.acl import UNRESTRICTED
from crm.cib.records import certificates
from crm.shell.cluster.level import CONFIG, app
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm import config as configuration
lazy from crm.config import credentials
lazy from crm.config.certificates import END, Role

DEFAULT_DAYS: Final = 365


@app.command()
def certificate(
    context: typer.Context,
    name: Annotated[
        str, typer.Argument(metavar="[USER]", help="The user's name. With --revoke also the number of a certificate.")
    ] = "",
    output: Annotated[
        str, typer.Option("--output", "-o", metavar="FILE", help="The file to write. Default: NAME.pem in this folder.")
    ] = "",
    days: Annotated[
        int, typer.Option("--days", min=1, max=36500, help="Days for which a user's certificate is valid.")
    ] = DEFAULT_DAYS,
    remote: Annotated[
        bool, typer.Option("--remote", help="Make a certificate for a remote node, which runs vigil-remote.")
    ] = False,
    shown: Annotated[
        bool, typer.Option("--list", help="List the users' certificates that the cluster accepts.")
    ] = False,
    revoke: Annotated[
        bool, typer.Option("--revoke", help="Revoke all certificates of this user, or the one with this number.")
    ] = False,
    config: Annotated[
        str, typer.Option("--config", envvar="VIGIL_CONFIG", help="This node's configuration file.")
    ] = CONFIG,
) -> None:
    """Make a certificate for a user of crm --host and the network API. Also lists and revokes certificates."""
    shell = shell_of(context)
    if shown:
        _show(shell)
    elif not name:
        raise ShellError("whose certificate? crm cluster certificate USER makes one, --list shows them")
    elif revoke:
        _revoke(shell, name)
    else:
        _make(shell, name, Path(output or f"{name}.pem"), 0 if remote else days, config)


def _show(shell: Shell) -> None:
    found = certificates.listed(shell.session.query_cib())
    if not found:
        shell.say("no certificates of users")
    today = _today().isoformat()
    for each in found:
        shell.say(f"{each.number}  {each.user}  until {each.until}{' (over)' if each.until < today else ''}")


def _revoke(shell: Shell, name: str) -> None:
    def take_away(document: Any) -> int:
        meant = {each.number for each in certificates.listed(document) if name in (each.user, each.number)}
        certificates.take_away(document, meant)
        return len(meant)

    count = edit(shell.session.target, take_away)
    if not count:
        raise ShellError(f"there is no certificate of {name}; --list shows those there are")
    shell.say(f"{count} certificate{'' if count == 1 else 's'} revoked; open connections have ended")


def _make(shell: Shell, name: str, output: Path, days: int, config: str) -> None:
    """Make a certificate and write it to a file. Remove the file again if the cluster does not accept the certificate.

    `days` 0: the certificate is for a remote node, and does not appear in the cluster's list.
    """
    shell.need_node("cluster certificate USER")
    if days and name in UNRESTRICTED:
        raise ShellError(f"nobody is {name} over the network: give each administrator a certificate of his own")
    if name.split() != [name]:
        raise ShellError(f"{name!r}: expected a name without spaces")
    until = _today() + datetime.timedelta(days=days)
    try:
        node = configuration.load(config)
        if not days and name in (each.name for each in node.nodes):
            raise ShellError(
                f"{name} is a member of the cluster; expected the name of the remote node, which is another machine"
            )
        key_file = Path(node.key_file)
        end = datetime.datetime.combine(until, datetime.time(23, 59, 59), datetime.UTC) if days else END
        made = credentials.issue(key_file, name, Role.USER if days else Role.REMOTE, end)
        credentials.write(output, made)
    except configuration.ConfigError as error:
        raise ShellError(f"{config} cannot be used", tuple(str(error).splitlines())) from None
    except credentials.CredentialsError as error:
        raise ShellError(str(error)) from None
    if not days:
        shell.say(
            f"{output}: copy it to {name} as /etc/vigil/remote.pem, mode 0600; then, there: "
            f"systemctl enable --now vigil-remote"
        )
        return
    number = certificates.number_of(x509.load_pem_x509_certificate(made.certificate).fingerprint(hashes.SHA256()))
    entry = certificates.Listed(number, name, until.isoformat())
    try:
        edit(shell.session.target, lambda document: certificates.add(document, entry, _today().isoformat()))
    except BaseException:
        output.unlink()
        raise
    shell.say(
        f"{output}: for {name}, until {until}; copy it to the user's machine as ~/.config/vigil/certificate.pem, "
        f"mode 0600"
    )


def _today() -> datetime.date:
    return datetime.datetime.now(datetime.UTC).date()
