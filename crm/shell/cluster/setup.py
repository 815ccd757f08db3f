"""Write a node's vigil.toml and keys when a cluster is created or joined: all files, or none.

Everything is checked before anything is written. If a later step fails, the files are restored. So a node has either a
complete new configuration or its old one.
"""

import contextlib
import socket
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

from agents.common.linux import durable
from agents.common.linux.devices import why_unfit
from agents.common.linux.durable import flush
from crm import config as configuration
from crm.config import hosts
from crm.config.ports import link_port
from crm.shell import textfile
from crm.shell.session import ShellError
from messaging.config import from_document
from messaging.daemon.persist import STATE_FILE, newcomers_state
from messaging.errors import SetupError
from messaging.tiebreak import qdisk
from messaging.tiebreak.qdisk_blocks import Label
from messaging.wire import keyring
lazy from crm.shell.cluster import first_cib

CONFIG: Final = "/etc/vigil/vigil.toml"


@dataclass(frozen=True, slots=True)
class File:
    """A file to be written, with its mode. `private`: a folder above it that others must not enter."""

    path: Path
    text: str | bytes
    mode: int
    private: Path | None = None

    @property
    def data(self) -> bytes:
        return self.text.encode() if isinstance(self.text, str) else self.text


def write_all(
    files: Sequence[File], *, force: bool = False, then: Callable[[], None] | None = None, over: Sequence[File] = ()
) -> None:
    """Write all of the files, or none. Raise ShellError if one of `files` exists, unless `force` is true.

    `over`: more files to write, which are always replaced.

    `then` runs after the files are written. If it raises a ShellError or is interrupted, the old files are restored.
    """
    there = [str(file.path) for file in files if file.path.exists()]
    if there and not force:
        raise ShellError(f"{' and '.join(there)} exist{'s' if len(there) == 1 else ''} already (--force replaces)")
    before: list[tuple[Path, bytes | None, int]] = []
    made: list[Path] = []
    try:
        for file in (*files, *over):
            made.extend(_make_folder(file.path.parent, file.private))
            old = file.path.read_bytes() if file.path.exists() else None
            mode = file.path.stat().st_mode & 0o777 if old is not None else file.mode
            _write(file.path, file.data, file.mode)
            before.append((file.path, old, mode))
        for folder in {path.parent for path in (*made, *(each[0] for each in before))}:
            flush(folder)
        if then is not None:
            then()
    except (OSError, ShellError, KeyboardInterrupt) as error:
        for path, old, mode in reversed(before):
            _restore(path, old, mode)
        for folder in reversed(made):
            with contextlib.suppress(OSError):  # The daemons may have written there before they failed.
                folder.rmdir()
        if not isinstance(error, OSError):
            raise
        raise ShellError(
            f"cannot write {error.filename or files[0].path}: {error.strerror}; nothing was changed"
        ) from None


def _make_folder(folder: Path, private: Path | None) -> list[Path]:
    missing = [folder, *folder.parents]
    missing = [path for path in missing if not path.exists()]
    for path in reversed(missing):
        path.mkdir()
        # root's umask may be 077, and users have to read vigil.toml.
        path.chmod(0o700 if private is not None and path.is_relative_to(private) else 0o755)
    return list(reversed(missing))


def _write(path: Path, data: bytes, mode: int) -> None:
    fresh = path.with_name(f".{path.name}.new")
    try:
        durable.write_atomically(path, data, mode=mode, temporary=fresh.name)
    except OSError:
        with contextlib.suppress(OSError):
            fresh.unlink()
        raise


def _restore(path: Path, old: bytes | None, mode: int) -> None:
    if old is None:
        path.unlink(missing_ok=True)
    else:
        _write(path, old, mode)


# --- keys -------------------------------------------------------------------------------------------------------------


def key_file(path: str | None, config_path: str) -> Path:
    """Return the path of the keys: the given one, else that of the configuration, else beside the configuration."""
    if path is not None:
        return Path(path).absolute()
    if Path(config_path).exists():
        try:
            return Path(configuration.load(config_path).key_file)
        except configuration.ConfigError:
            # The error in the file is reported elsewhere. By default the keys are beside it.
            pass
    return Path(config_path).absolute().with_name("keys")


def new_keys() -> str:
    return keyring.generate()


def with_new_key(path: Path) -> str:
    """Return the text of a key file with one more key below the others.

    A node sends with the first key and accepts all of them. So every node can get the new key before one sends with it.
    """
    try:
        known = keyring.load(path)
    except SetupError as error:
        raise ShellError(str(error)) from None
    free = next((number for number in range(1, keyring.MAX_KEY_ID) if known.find(number) is None), None)
    if free is None or len(known.keys) >= keyring.MAX_KEYS:
        raise ShellError(
            f"{path} has {len(known.keys)} keys, at most {keyring.MAX_KEYS} are of use; remove old ones first"
        )
    return textfile.secret(str(path)).rstrip("\n") + "\n" + keyring.generate(free)


def read_keys(path: str) -> str:
    """Check a key file and return its text. Raise ShellError if it is invalid."""
    text = textfile.secret(path)
    try:
        keyring.parse(text, path)
    except SetupError as error:
        raise ShellError(str(error)) from None
    return text


# --- configurations ---------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Wanted:
    """Options of `crm cluster init`. `nodes` are NAME=ADDRESS[,ADDRESS]."""

    name: str
    nodes: tuple[str, ...]
    this_node: str
    config: Path
    keys: Path
    tie_breaker: str = "none"
    ping: tuple[str, ...] = ()
    qdisk: str = ""
    arbiter: str = ""
    arbiter_certificate: str = ""
    watchdog: str = ""
    mode: str = "unicast"
    group: str = ""
    port: int = configuration.DEFAULT_PORT
    deadtime_ms: int = configuration.DEFAULT_DEADTIME_MS
    failover_ms: int = 0
    state_dir: str = ""
    run_dir: str = ""
    metrics: str = ""


def build(wanted: Wanted) -> configuration.Config:
    """Return a checked configuration. Raise ShellError with all problems."""
    nodes: list[tuple[str, list[str]]] = []
    problems: list[str] = []
    for text in wanted.nodes:
        name, equals, addresses = text.partition("=")
        if not equals or not name or not addresses:
            problems.append(f"--node {text!r}: expected NAME=ADDRESS, or NAME=ADDRESS,ADDRESS for several links")
            continue
        nodes.append((name, addresses.split(",")))
    if not wanted.nodes:
        problems.append("no nodes: expected --node NAME=ADDRESS for each node")
    if problems:
        raise ShellError(f"{len(problems)} problem{'' if len(problems) == 1 else 's'}", tuple(problems))
    this_node = wanted.this_node or own_name([name for name, _ in nodes])
    links = [
        configuration.Link(wanted.mode, link_port(number, wanted.port), wanted.group if number == 0 else "", "", 0)
        for number in range(max(len(addresses) for _, addresses in nodes))
    ]
    given = [kind for kind in ("ping", "qdisk", "arbiter") if getattr(wanted, kind)]
    if len(given) > 1:
        raise ShellError(f"--{' and --'.join(given)}: a cluster has one tie-breaker")
    tie_breaker = configuration.TieBreaker(
        type=given[0] if given else wanted.tie_breaker,
        targets=wanted.ping,
        device=wanted.qdisk,
        address=wanted.arbiter,
        certificate=wanted.arbiter_certificate if wanted.arbiter else "",
    )
    default = configuration.Paths("/var/lib/vigil", "/run/vigil", "", "info")
    paths = configuration.Paths(wanted.state_dir or default.state_dir, wanted.run_dir or default.run_dir, "", "info")
    try:
        return configuration.example(
            wanted.name,
            nodes,
            this_node=this_node,
            links=links,
            deadtime_ms=wanted.deadtime_ms,
            failover_ms=wanted.failover_ms,
            tie_breaker=tie_breaker,
            watchdog=configuration.Watchdog(wanted.watchdog),
            key_file=str(wanted.keys),
            paths=paths,
            metrics=wanted.metrics,
        )
    except configuration.ConfigError as error:
        raise ShellError("the cluster cannot be made so", tuple(str(error).splitlines())) from None


def make_quorum_disk(device: str, label: str, cluster: str, config: str, *, force: bool = False) -> Label:
    """Write the label of a quorum disk.

    Raise ShellError if the device has other content, or the cluster's name is unknown. `force`: overwrite the content.
    A device that this machine uses is refused in any case.
    """
    if problem := why_unfit(device):
        raise ShellError(problem)
    if not cluster:
        try:
            cluster = configuration.load(config).cluster_name
        except configuration.ConfigError as error:
            raise ShellError(
                "for which cluster? give --cluster NAME, or --config FILE", tuple(str(error).splitlines())
            ) from None
    try:
        return qdisk.make(device, cluster, label or cluster, force=force)
    except SetupError as error:
        raise ShellError(str(error)) from None


def own_name(names: Sequence[str]) -> str:
    """Return which of the nodes this machine is, by its host name. Raise ShellError if no node has that name."""
    host = socket.gethostname()
    for candidate in (host, host.partition(".")[0]):
        if candidate in names:
            return candidate
    raise ShellError(
        f"this machine is called {host}, none of the nodes ({', '.join(names)}) is; say which it is with --as NAME"
    )


def init(
    wanted: Wanted, *, force: bool = False, then: Callable[[], None] | None = None, defaults: bool = False
) -> configuration.Config:
    """Write this node's configuration, and new keys if there are none. `then` is the same as in write_all.

    `defaults`: also write the first CIB, with the defaults of a new cluster.
    """
    config = build(wanted)
    if problems := hosts.only_here(config):
        raise ShellError("the other nodes could not reach this machine", tuple(problems))
    files = [File(wanted.config, configuration.render(config), 0o644)]
    if wanted.keys.exists():
        read_keys(str(wanted.keys))
    else:
        files.append(File(wanted.keys, new_keys(), 0o600))
    if defaults:
        then = first_cib.written(config, then)
    write_all(files, force=force, then=then)
    return config


@dataclass(frozen=True, slots=True)
class Extra:
    """Additional files of a node: the text of the arbiter's certificate, and the files of secret parameters.

    `electorate`: whose votes count in the cluster, as messaging reports it.
    """

    certificate: str = ""
    secrets: Sequence[File] = ()
    electorate: Mapping[str, Any] | None = None


NOTHING: Final = Extra()


@dataclass(frozen=True, slots=True)
class Joining:
    """What a node writes to join. `files` and `over` are the same as in write_all."""

    config: configuration.Config
    files: tuple[File, ...]
    over: tuple[File, ...]


def join(
    source: str,
    keys: str,
    node: str,
    to: Path,
    key_path: Path | None,
    *,
    extra: Extra = NOTHING,
    force: bool = False,
    then: Callable[[], None] | None = None,
) -> configuration.Config:
    """Write this node's configuration and keys from those of another node. `then` is the same as in write_all.

    `extra`: additional data from an invitation.
    """
    found = joining(source, keys, node, to, key_path, extra)
    write_all(found.files, force=force, then=then, over=found.over)
    return found.config


def joining(source: str, keys: str, node: str, to: Path, key_path: Path | None, extra: Extra = NOTHING) -> Joining:
    """Return what `join` writes. Raise ShellError if this machine cannot join with these files."""
    text = textfile.read(source)
    try:
        given = configuration.loads(text, source)
        names = [entry.name for entry in given.nodes]
        name = node or own_name(names)
        config = configuration.for_node(given, name)
    except configuration.ConfigError as error:
        raise ShellError(f"{source} cannot be used", tuple(str(error).splitlines())) from None
    except KeyError:
        raise ShellError(f"{source} has no node {node!r}; it has {', '.join(names)}") from None
    config = _with_own_settings(config, to)
    key_text = read_keys(keys)
    place = key_path or Path(config.key_file)
    config = replace(config, key_file=str(place))
    check_address(config)
    files = [File(to, configuration.render(config), 0o644), File(place, key_text, 0o600)]
    over = [*extra.secrets, *_first_state(config, extra.electorate)]
    if extra.certificate:
        certificate = File(Path(config.quorum.tie_breaker.certificate), extra.certificate, 0o600)
        # The arbiter tells people to copy it to each node.
        (over if _is_there(certificate) else files).append(certificate)
    return Joining(config, tuple(files), tuple(over))


def _is_there(file: File) -> bool:
    """Return whether a file has this text already. A copy may have other line ends."""
    with contextlib.suppress(OSError):
        return file.path.read_bytes().split() == file.data.split()
    return False


def _with_own_settings(config: configuration.Config, to: Path) -> configuration.Config:
    """Return the configuration with the local settings (paths, agents, watchdog...) of this machine's old vigil.toml.

    Return it unchanged if there is no old file, or if that file is for another node or cluster.
    """
    try:
        own = configuration.load(to)
    except configuration.ConfigError:
        return config
    if (own.cluster_name, own.node.name) != (config.cluster_name, config.node.name):
        return config
    return replace(
        config,
        key_file=own.key_file,
        paths=own.paths,
        agents=own.agents,
        events=own.events,
        alerts=own.alerts,
        metrics=own.metrics,
        api=own.api,
        watchdog=own.watchdog,
    )


def _first_state(config: configuration.Config, electorate: Mapping[str, Any] | None) -> list[File]:
    """Return the state file that tells a new node whose votes count.

    Empty if the node has been a member before, or if its own vote counts already.
    """
    place = config.state_dir / STATE_FILE
    if not electorate or place.exists():
        return []
    try:
        if config.this_node in electorate["current"]["members"]:
            return []
        text = newcomers_state(dict(electorate), from_document(config.to_document()))
    except KeyError, TypeError, ValueError:
        raise ShellError("the member does not say whose votes count; does it have the same version of Vigil?") from None
    return [File(place, text, 0o600)]


@contextmanager
def laid_out(files: Mapping[str, object]) -> Iterator[tuple[str, str, str]]:
    """Write the files of an invitation to a temporary folder, which is removed at the end of the `with` block.

    Yield the paths of vigil.toml and of the keys, and the text of the arbiter's certificate.
    """
    texts = [files.get(name, "") for name in ("vigil.toml", "keys", "certificate")]
    if not all(isinstance(text, str) for text in texts) or not texts[0] or not texts[1]:
        raise ShellError("the member gave no configuration and keys; does it have the same version of Vigil?")
    with tempfile.TemporaryDirectory(prefix="vigil-") as folder:  # The folder has mode 0700.
        config, keys = Path(folder) / "vigil.toml", Path(folder) / "keys"
        config.write_text(str(texts[0]), encoding="utf-8")
        keys.write_text(str(texts[1]), encoding="utf-8")
        yield str(config), str(keys), str(texts[2])


def with_addresses(config: configuration.Config, moved: Mapping[str, Sequence[str]]) -> str:
    """Return a vigil.toml in which these nodes have new addresses, one for each link.

    Raise ShellError for an invalid address.
    """
    nodes = []
    for entry in config.nodes:
        fresh = moved.get(entry.name)
        if fresh is None:
            nodes.append(entry)
            continue
        endpoints = []
        for number, text in enumerate(fresh):
            before = entry.endpoints[min(number, len(entry.endpoints) - 1)]
            endpoint = configuration.parse_endpoint(text, before.port)
            if endpoint is None:
                raise ShellError(f"--node {entry.name}={','.join(fresh)}: {text!r} is no address")
            endpoints.append(endpoint)
        nodes.append(replace(entry, endpoints=tuple(endpoints)))
    return configuration.render(replace(config, nodes=tuple(nodes)))


def check_address(config: configuration.Config) -> None:
    """Raise ShellError if this machine has none of the node's addresses, or if other nodes cannot reach it there.

    In the first case, the command runs on the wrong machine, or with the wrong name.
    """
    if problems := hosts.only_here(config):
        raise ShellError("the other nodes could not reach this machine", tuple(problems))
    for endpoint in config.node.endpoints:
        if _is_local(endpoint.host):
            return
    addresses = ", ".join(endpoint.host for endpoint in config.node.endpoints)
    raise ShellError(f"this machine has no address of {config.node.name} ({addresses}); is it the right machine?")


def absent_addresses(config: configuration.Config) -> list[str]:
    """Return the addresses of this node that the machine does not have now."""
    ends = zip(config.links, config.node.endpoints, strict=True)
    return [end.host for link, end in ends if link.mode != "serial" and not _is_local(end.host)]


def _is_local(host: str) -> bool:
    """Return whether an address, or an address of a host name, belongs to this machine.

    The test is to bind a socket to the address. That only works with addresses of this machine.
    """
    try:
        found = socket.getaddrinfo(host, 0, type=socket.SOCK_DGRAM)
    except OSError:
        return False
    for family, kind, protocol, _, address in found:
        with socket.socket(family, kind, protocol) as probe, contextlib.suppress(OSError):
            probe.bind(address)
            return True
    return False
