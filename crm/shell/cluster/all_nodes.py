"""Implement `crm cluster run`, `copy` and `diff`: use the same command or file on every node, as in crmsh.

Root reaches another member through the cluster's own tunnel (`agents.services.tunnel`). ssh is left for a node
that is no member or runs 0.6.0, and for a user other than root. Its configuration has the users and keys.
"""

import difflib
import hashlib
import os
import re
import secrets
import shlex
import subprocess
import sys
import time
import tomllib
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Final

import typer

from agents.common.foreign_text import decode, printable, unescape_path
from agents.common.ipc.errors import ApiError
from agents.common.process import programs
from agents.common.process.waiting import poll
from crm import config as configuration
from crm.api.client import Client
from crm.api.status_answer import StatusAnswer
from crm.config import releases
from crm.shell.cluster.level import CONFIG, ConfigPath, app, program
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from agents.services.tunnel.shell import HOME_VARIABLE
lazy from crm.admin.verbs.version_gate import VersionGate

LIMIT_S: Final = 600
CONNECT_S: Final = 10
AT_ONCE: Final = 16
_SSH: Final = ("ssh", "-o", "BatchMode=yes", "-o", f"ConnectTimeout={CONNECT_S}")
RETRY_S: Final = 2.0
_BEGIN: Final = """\
mkdir -m 700 {0} && cat > {0}/command || exit
setsid sh -c 'flock -o /run/vigil-command.lock sh $0/command > $0/said 2>&1; echo $? > $0/new; mv $0/new $0/code' {0} \
    < /dev/null > /dev/null 2>&1 &"""
_AWAIT: Final = """\
while [ -d {0} ] && [ ! -e {0}/code ]; do sleep 0.5; done
cat {0}/code 2> /dev/null && tail -c 65536 {0}/said || printf '255\\nthe node has booted meanwhile\\n'"""
_USUAL_HOME: Final = "/var/lib/vigil"
_STAT: Final = "stat -L -c %U:%u:%G:%g:%a"

Nodes = Annotated[list[str] | None, typer.Argument(help="Only these nodes. Default: all other nodes.")]


@dataclass(frozen=True, slots=True)
class Host:
    node: str
    address: str
    run_dir: str = ""
    """That of this node's daemon."""

    @property
    def has_tunnel(self) -> bool:
        """Whether this user can have one now."""
        with suppress(ApiError), Client(self.run_dir) as client:
            about = StatusAnswer.ask(client)
            knows_it = not any(VersionGate.of(about).lacks(releases.TUNNEL, [self.node]))
            return os.geteuid() == 0 and self.node in about.members and knows_it
        return False

    def name_store(self) -> str:
        """Return a new folder for the files that a copy replaces; "" if the user there may not be root."""
        if not self.has_tunnel:
            return ""
        # Each node may have its state in another folder.
        home = os.fsdecode(on_host(self, f'printf %s "${HOME_VARIABLE}"').stdout) or _USUAL_HOME
        return f"{home}/replaced/{time.strftime('%Y%m%d-%H%M%S')}-{os.getpid()}"

    @property
    def tunnel(self) -> tuple[str, ...]:
        """The program that takes the node's name and a command, as ssh does."""
        return sys.executable, "-P", "-m", "agents.services.tunnel.shell", self.run_dir


def hosts(config: str, wanted: Sequence[str], *, with_this: bool) -> list[Host]:
    """Return the hosts of the wanted nodes, or of all nodes. Raise ShellError if a node is not in the configuration."""
    try:
        loaded = configuration.load(config)
    except configuration.ConfigError as error:
        raise ShellError(f"{config} cannot be used", tuple(str(error).splitlines())) from None
    known = {node.name: loaded.reachable_at(node) for node in loaded.nodes}
    strange = [name for name in wanted if name not in known]
    if strange:
        raise ShellError(f"there is no node {', '.join(strange)}; there are {', '.join(known)}")
    chosen = wanted or [name for name in known if with_this or name != loaded.node.name]
    return [Host(name, known[name], str(loaded.run_dir)) for name in chosen]


def failures(chosen: Sequence[Host], command: str) -> dict[str, str]:
    """Run a command on these nodes. Return the error of each node where it failed."""
    ended = zip(chosen, _on_each(chosen, command), strict=True)
    return {host.node: _words(each.stderr) or f"code {each.returncode}" for host, each in ended if each.returncode}


def on_host(
    host: Host, command: str, given: bytes | None = None, *, limit_s: float = LIMIT_S
) -> subprocess.CompletedProcess[bytes]:
    """Run a shell command on a node. Nothing asks for a password."""
    words = (*host.tunnel, host.node, command) if host.has_tunnel else (*_SSH, host.address, "--", command)
    return _run(words, given, limit_s)


def to_the_end(host: Host, command: str, limit_s: float) -> subprocess.CompletedProcess[bytes]:
    """Run a command that may restart Vigil on its node, and so break a tunnel."""
    if not host.has_tunnel:
        return on_host(host, command, limit_s=limit_s)
    folder = f"/run/vigil-command-{secrets.token_hex(8)}"
    ended = _run((*host.tunnel, host.node, _BEGIN.format(folder)), command.encode(), LIMIT_S)
    for left_s in () if ended.returncode else poll(limit_s, RETRY_S):
        if not (ended := _run((*host.tunnel, host.node, _AWAIT.format(folder)), None, max(left_s, RETRY_S))).returncode:
            code, _, said = ended.stdout.partition(b"\n")
            _run((*host.tunnel, host.node, shlex.join(("rm", "-r", folder))), None, LIMIT_S)
            return subprocess.CompletedProcess(command, int(code), said, b"")
    return ended


def _run(words: Sequence[str], given: bytes | None, limit_s: float) -> subprocess.CompletedProcess[bytes]:
    try:
        return programs.run_raw(words, input=given or b"", capture_output=True, limit_s=limit_s)
    except FileNotFoundError:
        raise ShellError(
            "ssh is not installed here. It is needed for a node that is no member, or without root"
        ) from None
    except programs.Overdue:
        return subprocess.CompletedProcess(words, programs.LATE, b"", f"no end after {limit_s:.0f} s".encode())


def _on_each(
    chosen: Sequence[Host], command: str, given: bytes | None = None
) -> list[subprocess.CompletedProcess[bytes]]:
    with ThreadPoolExecutor(max_workers=AT_ONCE) as pool:
        return list(pool.map(lambda host: on_host(host, command, given), chosen))


def _words(text: bytes) -> str:
    return text.decode(errors="replace").rstrip("\n")


@app.command("run")
def run_everywhere(
    context: typer.Context,
    command: Annotated[str, typer.Argument(help="A shell command, as one word: 'uptime -p'.")],
    nodes: Annotated[list[str] | None, typer.Argument(help="Only these nodes. Default: all.")] = None,
    config: ConfigPath = CONFIG,
) -> None:
    """Run a shell command on every node. Exit code 1: it failed on a node."""
    shell = shell_of(context)
    chosen = hosts(config, nodes or (), with_this=True)
    failed = False
    for host, ended in zip(chosen, _on_each(chosen, command), strict=True):
        said = "\n".join(text for text in (_words(ended.stdout), _words(ended.stderr)) if text)
        failed = failed or ended.returncode != 0
        state = "OK" if ended.returncode == 0 else f"FAILED ({ended.returncode})"
        shell.say(f"[{host.node}] {state}" + (f"\n{said}" if said else ""))
    if failed:
        raise typer.Exit(1)


@app.command()
def copy(
    context: typer.Context,
    file: Annotated[Path, typer.Argument(help="The file or folder on this node.")],
    nodes: Nodes = None,
    config: ConfigPath = CONFIG,
) -> None:
    """Copy a file or folder to the same place on the other nodes, with owner, group and mode.

    A folder needs rsync on all nodes. Nothing is deleted there. Replaced files are kept in /var/lib/vigil/replaced.
    """
    shell = shell_of(context)
    path = Path(unescape_path(str(file))).absolute()  # The status prints paths with escapes.
    if path.is_dir():
        _copy_folder(shell, path, hosts(config, nodes or (), with_this=False), Path(config))
        return
    try:
        data, (owner, mode) = path.read_bytes(), _rights(path)
    except OSError as error:
        raise ShellError(f"cannot read {path}: {error.strerror}") from None
    if path == Path(config).absolute() and _names_its_node(data):
        raise ShellError(
            f"{path} says which node this is, and a copy would make the others the same node. To use its timers, "
            f"links and addresses on all "
            f"nodes:  {program()} cluster reload"
        )
    # The new file is complete before it replaces the old one. Nobody sees half of it, and the old file stays if the
    # connection breaks.
    new, place = shlex.quote(f"{path}.vigil-new"), shlex.quote(str(path))
    size = f'[ "$(wc -c < {new})" = {len(data)} ]'

    def send(host: Host) -> subprocess.CompletedProcess[bytes]:
        store = shlex.quote(f"{folder}{path.parent}/") if (folder := host.name_store()) else ""
        keep = f"[ ! -e {place} ] || cmp -s {new} {place} || {{ mkdir -p {store} && cp -a {place} {store}; }}"
        command = (
            f"{_making_folders(path)}umask 077 && cat > {new} && {size} && chown {shlex.quote(owner)} {new} && "
            f"chmod {mode} {new} && {f'{{ {keep}; }} && ' * bool(store)}mv -f {new} {place} || "
            f"{{ rm -f {new}; exit 1; }}"
        )
        return on_host(host, command, data)

    chosen = hosts(config, nodes or (), with_this=False)
    with ThreadPoolExecutor(max_workers=AT_ONCE) as pool:
        _tell_copied(shell, chosen, list(pool.map(send, chosen)))


def _tell_copied(shell: Shell, chosen: Sequence[Host], results: Sequence[subprocess.CompletedProcess[bytes]]) -> None:
    failed = False
    for host, ended in zip(chosen, results, strict=True):
        failed = failed or ended.returncode != 0
        shell.say(f"[{host.node}] {'copied' if ended.returncode == 0 else 'FAILED: ' + _words(ended.stderr)}")
    if failed:
        raise typer.Exit(1)


def _copy_folder(shell: Shell, path: Path, chosen: Sequence[Host], config: Path) -> None:
    if config.resolve().is_relative_to(path.resolve()) and _names_its_node(config.read_bytes()):
        raise ShellError(f"{path} has {config}, which says which node this is; expected a folder without it")
    # rsync would give the files of an unknown user to whoever has the same number there.
    listed = programs.run(["find", f"{path}/", "-printf", r"passwd %u\ngroup %g\n"])
    checks = _making_folders(path)
    for table, _, name in (line.partition(" ") for line in sorted(set(listed.stdout.splitlines()))):
        if not name.isdecimal():
            lacks = shlex.quote(f"there is no {'user' if table == 'passwd' else table} {name}")
            checks += f"{{ getent {table} {shlex.quote(name)} >/dev/null || {{ echo {lacks} >&2; false; }}; }} && "

    def send(host: Host) -> subprocess.CompletedProcess[bytes]:
        store = host.name_store()
        ready = on_host(host, checks + (f"(umask 077 && mkdir -p {shlex.quote(store)})" if store else "true"))
        keeping = ("--backup", f"--backup-dir={store}{path}") if store else ()
        return ready if ready.returncode else _rsync(host, path, *keeping)

    with ThreadPoolExecutor(max_workers=AT_ONCE) as pool:
        _tell_copied(shell, chosen, list(pool.map(send, chosen)))


def _diff_folder(shell: Shell, path: Path, chosen: Sequence[Host]) -> None:
    differs = False
    for host in chosen:
        ended = _rsync(host, path, "--dry-run", "--delete", "--itemize-changes", "--out-format=%i %n")
        items = re.findall(r"^([<>ch.][fdLDS]\S{9}|\*deleting  ) (.*)$", _words(ended.stdout), re.MULTILINE)
        lines = [f"  {path / name}: {text}" for code, name in items if (text := _meaning(code, host.node))]
        differs = differs or bool(lines or ended.returncode)
        verdict = f"FAILED: {_words(ended.stderr)}" if ended.returncode else "differs" if lines else "the same"
        for line in (f"[{host.node}] {verdict}", *map(printable, lines)):
            shell.say(line)
    if differs:
        raise typer.Exit(1)


def _meaning(code: str, node: str) -> str:
    """Return the words for a code of rsync's `--itemize-changes`. Times do not count."""
    if code.startswith("*") or "+" in code:
        return "only here" if "+" in code else f"only on {node}"
    names = {"c": "content", "s": "content", "p": "mode", "o": "owner", "g": "group", "a": "ACL", "x": "attributes"}
    return ", ".join(dict.fromkeys(names[letter] for letter in code[2:] if letter in names))


def _rsync(host: Host, path: Path, *options: str) -> subprocess.CompletedProcess[bytes]:
    address = f"[{host.address}]" if ":" in host.address else host.address
    shell, address = (host.tunnel, host.node) if host.has_tunnel else (_SSH, address)
    words = ["rsync", "-aAXs", "--checksum", f"--timeout={LIMIT_S}", f"--rsh={shlex.join(shell)}", *options]
    try:
        return programs.run_raw([*words, "./", f"{address}:{path}/"], cwd=path, input=b"", capture_output=True)
    except FileNotFoundError:
        raise ShellError("rsync is not installed here; a folder needs it on all nodes") from None
    except OSError as error:
        raise ShellError(f"cannot read {path}: {error.strerror}") from None


def _rights(path: Path) -> tuple[str, str]:
    """Return `OWNER:GROUP` and the mode. A user often has another number on each node, so names come first."""
    found = path.stat()
    user, group = str(found.st_uid), str(found.st_gid)
    with suppress(KeyError):
        user = path.owner()
    with suppress(KeyError):
        group = path.group()
    return f"{user}:{group}", f"{found.st_mode & 0o7777:o}"


def _rights_there(line: bytes) -> tuple[str, str]:
    """Return the same as `_rights` from the output of `_STAT`."""
    user, uid, group, gid, mode = _words(line).split(":")
    return f"{uid if user == 'UNKNOWN' else user}:{gid if group == 'UNKNOWN' else group}", mode


def _making_folders(path: Path) -> str:
    """Return the beginning of a command that makes the missing folders of a file as they are here."""
    text = ""
    for folder in reversed(path.parents[:-1]):
        owner, mode = _rights(folder)
        user, group, place = map(shlex.quote, (*owner.split(":"), str(folder)))
        text += f"{{ [ -d {place} ] || install -d -o {user} -g {group} -m {mode} {place}; }} && "
    return text


def _names_its_node(text: bytes) -> bool:
    """Return whether a vigil.toml contains the name of its node.

    Without a name the host name decides, and all nodes can have the same file.
    """
    try:
        section = tomllib.loads(text.decode("utf-8-sig")).get("node")
    except ValueError:
        return True
    return isinstance(section, dict) and bool(section.get("name"))


@app.command()
def diff(
    context: typer.Context,
    file: Annotated[Path, typer.Argument(help="The file or folder to compare.")],
    nodes: Nodes = None,
    checksum: Annotated[bool, typer.Option("--checksum", help="Only say whether the files are equal.")] = False,
    config: ConfigPath = CONFIG,
) -> None:
    """Show how a file or folder of this node differs from the same one on the other nodes.

    Owner, group and mode count, too. Exit code 1: there is a difference.
    """
    shell = shell_of(context)
    path = Path(unescape_path(str(file))).absolute()  # The status prints paths with escapes.
    if path.is_dir():
        _diff_folder(shell, path, hosts(config, nodes or (), with_this=False))
        return
    try:
        mine, rights = path.read_bytes(), _rights(path)
    except OSError as error:
        raise ShellError(f"cannot read {printable(str(path))}: {error.strerror}") from None
    chosen = hosts(config, nodes or (), with_this=False)
    differs = False
    place = shlex.quote(str(path))
    for host, ended in zip(chosen, _on_each(chosen, f"cat -- {place} && echo && {_STAT} -- {place}"), strict=True):
        theirs, _, last = ended.stdout[:-1].rpartition(b"\n")
        if ended.returncode != 0:
            differs = True
            shell.say(f"[{host.node}] FAILED: {_words(ended.stderr)}")
        elif (theirs, _rights_there(last)) == (mine, rights):
            shell.say(f"[{host.node}] the same")
        else:
            differs = True
            shell.say(f"[{host.node}] differs")
            if (there := _rights_there(last)) != rights:
                shell.say(f"  owner and mode: {' '.join(rights)} here, {' '.join(there)} on {host.node}")
            for line in _difference(mine, theirs, path, host.node, checksum=checksum):
                shell.say("\t".join(map(printable, line.split("\t"))))
    if differs:
        raise typer.Exit(1)


def _difference(mine: bytes, theirs: bytes, path: Path, node: str, *, checksum: bool) -> list[str]:
    if checksum:
        return [
            f"  {hashlib.sha256(data).hexdigest()}  {name}"
            for data, name in ((mine, os.uname().nodename), (theirs, node))
        ]
    here, there = (decode(data).splitlines() for data in (mine, theirs))
    return list(difflib.unified_diff(here, there, f"{path} here", f"{path} on {node}", lineterm=""))
