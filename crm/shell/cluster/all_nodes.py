"""Implement `crm cluster run`, `copy` and `diff`: use the same command or file on every node, by ssh, as in crmsh.

Vigil itself does not need ssh. These commands are for administrators who can log in to their nodes without a password.
The configuration of ssh has the users and keys for this.
"""

import difflib
import hashlib
import os
import re
import shlex
import subprocess
import tomllib
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Final

import typer

from agents.common.foreign_text import decode, printable, unescape_path
from agents.common.process import programs
from crm import config as configuration
from crm.shell.cluster.level import CONFIG, ConfigPath, app, program
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of

LIMIT_S: Final = 600
CONNECT_S: Final = 10
AT_ONCE: Final = 16
_SSH: Final = ("ssh", "-o", "BatchMode=yes", "-o", f"ConnectTimeout={CONNECT_S}")
_STAT: Final = "stat -L -c %U:%u:%G:%g:%a"

Nodes = Annotated[list[str] | None, typer.Argument(help="Only these nodes. Default: all other nodes.")]


@dataclass(frozen=True, slots=True)
class Host:
    node: str
    address: str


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
    return [Host(name, known[name]) for name in chosen]


def failures(chosen: Sequence[Host], command: str) -> dict[str, str]:
    """Run a command on these nodes. Return the error of each node where it failed."""
    ended = zip(chosen, _on_each(chosen, command), strict=True)
    return {host.node: _words(each.stderr) or f"code {each.returncode}" for host, each in ended if each.returncode}


def over_ssh(
    host: Host, command: str, given: bytes | None = None, *, limit_s: float = LIMIT_S
) -> subprocess.CompletedProcess[bytes]:
    """Run a shell command on another host. Without an ssh key it fails, and does not ask for a password."""
    words = [*_SSH, host.address, "--", command]
    try:
        return programs.run_raw(words, input=given or b"", capture_output=True, limit_s=limit_s)
    except FileNotFoundError:
        raise ShellError("ssh is not installed here; this command needs it") from None
    except programs.Overdue:
        return subprocess.CompletedProcess(words, programs.LATE, b"", f"no end after {limit_s:.0f} s".encode())


def _on_each(
    chosen: Sequence[Host], command: str, given: bytes | None = None
) -> list[subprocess.CompletedProcess[bytes]]:
    with ThreadPoolExecutor(max_workers=AT_ONCE) as pool:
        return list(pool.map(lambda host: over_ssh(host, command, given), chosen))


def _words(text: bytes) -> str:
    return text.decode(errors="replace").rstrip("\n")


@app.command("run")
def run_everywhere(
    context: typer.Context,
    command: Annotated[str, typer.Argument(help="A shell command, as one word: 'uptime -p'.")],
    nodes: Annotated[list[str] | None, typer.Argument(help="Only these nodes. Default: all.")] = None,
    config: ConfigPath = CONFIG,
) -> None:
    """Run a shell command on every node, by ssh. Exit code 1: it failed on a node."""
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
    """Copy a file or folder to the same place on the other nodes, by ssh, with owner, group and mode.

    A folder needs rsync on all nodes. Nothing is deleted there.
    """
    shell = shell_of(context)
    path = file.absolute()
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
    command = (
        f"{_making_folders(path)}umask 077 && cat > {new} && {size} && chown {shlex.quote(owner)} {new} && "
        f"chmod {mode} {new} && mv -f {new} {place} || {{ rm -f {new}; exit 1; }}"
    )
    chosen = hosts(config, nodes or (), with_this=False)
    _tell_copied(shell, chosen, _on_each(chosen, command, data))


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
        ready = over_ssh(host, f"{checks}true")
        return ready if ready.returncode else _rsync(host, path)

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
    words = ["rsync", "-aAXs", "--checksum", f"--timeout={LIMIT_S}", f"--rsh={shlex.join(_SSH)}", *options]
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
    """Show how a file or folder of this node differs from the same one on the other nodes, by ssh.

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
