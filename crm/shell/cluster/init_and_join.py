"""Implement `crm cluster init`, `join`, and the commands that prepare a cluster."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated, Final
lazy import pwd

import typer
from lxml import etree

from crm.api.status_answer import StatusAnswer
from crm.shell import textfile
from crm.shell.cluster import init_options as options
from crm.shell.cluster import service
from crm.shell.cluster.daemons import answers, bring_up, running_processes
from crm.shell.cluster.level import CONFIG, ConfigPath, Force, KeyPath, app, program
from crm.shell.session import LiveSession, ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm import config as configuration
lazy from crm.admin.verbs.unmanaged import services_on
lazy from crm.cib.validation import without_fencing
lazy from crm.config import Config, hosts
lazy from crm.health.self_check import usable
lazy from crm.policy.state import unpack
lazy from crm.shell.cluster import firewall, handover, repeated_setup, secret_files, setup

RUNS: Final = "the daemons of this node are running, and will at each boot"
OnlyFiles = Annotated[
    bool, typer.Option("--only-files", help="Only write the files. Do not register or start the service.")
]


@app.command()
def keygen(
    context: typer.Context,
    key_file: KeyPath = None,
    config: ConfigPath = CONFIG,
    add: Annotated[
        bool, typer.Option("--add", help="Add a key below the others, to rotate without an outage.")
    ] = False,
    force: Force = False,
) -> None:
    """Write a key file with mode 0600. All nodes need the same keys."""
    shell = shell_of(context)
    path = setup.key_file(key_file, config)
    # A further key changes nothing for the others, because the first one signs.
    if not add and path.exists() and running_processes(_run_dir_of(config)) and _is_key_of(config, path):
        raise ShellError(
            f"the daemons of this node use {path}: with another key they would lose the other nodes at the next start. "
            "To change the key of all nodes while they run: crm cluster rotate-key"
        )
    if add:
        setup.write_all([setup.File(path, setup.with_new_key(path), 0o600)], force=True)
        shell.say(
            f"added a key to {path}; copy the file to all nodes, then move the new key to the top, on all nodes again"
        )
        return
    setup.write_all([setup.File(path, setup.new_keys(), 0o600)], force=force or shell.force)
    shell.say(f"wrote {path}; copy it to the other nodes")


@app.command()
def mkqdisk(
    context: typer.Context,
    device: Annotated[str, typer.Argument(help="The shared device or file.")],
    label: Annotated[str, typer.Option("--label", help="Any name for the disk.")] = "",
    cluster: Annotated[
        str, typer.Option("--cluster", help="The cluster's name. Default: from the configuration.")
    ] = "",
    config: ConfigPath = CONFIG,
    force: Force = False,
) -> None:
    """Make a shared device a quorum disk. Run this once, on one node, before the cluster uses the disk."""
    shell = shell_of(context)
    made = setup.make_quorum_disk(device, label, cluster, config, force=force or shell.force)
    shell.say(f"{device} is the quorum disk {made.label!r} of cluster {made.cluster} ({made.uuid})")


@app.command()
def init(
    context: typer.Context,
    node: options.Nodes,
    name: options.ClusterName = "vigil",
    this: options.ThisNode = "",
    config: ConfigPath = CONFIG,
    key_file: KeyPath = None,
    tie_breaker: options.TieBreaker = "none",
    ping: options.PingTargets = None,
    qdisk: options.QuorumDisk = "",
    arbiter: options.Arbiter = "",
    arbiter_certificate: options.ArbiterCertificate = "/etc/vigil/arbiter.pem",
    watchdog: options.Watchdog = "",
    mode: options.Mode = "unicast",
    group: options.Group = "",
    port: options.Port = None,
    deadtime_ms: options.DeadtimeMs = None,
    failover_ms: options.FailoverMs = None,
    state_dir: options.StateDir = "",
    run_dir: options.RunDir = "",
    only_files: OnlyFiles = False,
    force: Force = False,
    metrics: options.Metrics = "",
) -> None:
    """Create a new cluster: write this node's configuration and keys, and start its service.

    If it fails, nothing is changed. If the node has all this already, it says "unchanged".
    """
    shell = shell_of(context)
    place = Path(config).absolute()
    wanted = setup.Wanted(
        name=name,
        nodes=tuple(node),
        this_node=this,
        config=place,
        keys=setup.key_file(key_file, config) if key_file is not None else place.with_name("keys"),
        tie_breaker=tie_breaker,
        ping=tuple(ping or ()),
        qdisk=qdisk,
        arbiter=arbiter,
        arbiter_certificate=arbiter_certificate,
        watchdog=watchdog,
        mode=mode,
        group=group,
        state_dir=state_dir,
        run_dir=run_dir,
        metrics=metrics,
        failover_ms=failover_ms or 0,
        **{key: value for key, value in (("port", port), ("deadtime_ms", deadtime_ms)) if value is not None},
    )
    running = run_afterwards(shell, config, only_files)
    if not (force or shell.force) and repeated_setup.is_made(setup.build(wanted), place):
        _say_unchanged(shell, starts=running is not None)
        return
    check_replaceable(config, force=force or shell.force, restarts=running is not None)
    if running is not None:
        firewall.warn(shell, setup.build(wanted))
    with _service_kept():
        made = setup.init(wanted, force=force or shell.force, then=running, defaults=config == CONFIG)
    warn_of_addresses(shell, made)
    _say_made(shell, made, place, running=running is not None)


def warn_of_addresses(shell: Shell, made: Config) -> None:
    """Warn of own addresses that this machine lacks. The daemons accept them, because an address may come later."""
    for address in setup.absent_addresses(made):
        shell.warn(
            f"warning: this machine has no address {address}, so no node reaches {made.node.name} there. "
            "Add the address, or correct it in vigil.toml"
        )


def _say_unchanged(shell: Shell, *, starts: bool) -> None:
    """Print the result of a repeated command. A stopped node stays so, because somebody may have stopped it."""
    shell.say("unchanged")
    if starts and not service.is_active():
        shell.warn(f"the daemons of this node do not run; start them:  {program()} cluster start")


def _say_made(shell: Shell, made: Config, place: Path, *, running: bool) -> None:
    """Print what `init` has written, and the next command."""
    shell.say(f"cluster {made.cluster_name}: wrote {place} for {made.node.name}, keys in {made.key_file}")
    others = [entry.name for entry in made.nodes if entry.name != made.node.name]
    if others:
        shell.say(
            f"let {' and '.join(others)} join:  {program()} cluster invite {others[0] if len(others) == 1 else 'NAME'}"
        )
    shell.say(RUNS if running else "then on every node:  crm cluster start")


@app.command()
def join(
    context: typer.Context,
    token: Annotated[
        str,
        typer.Option("--token", help="The token from `crm cluster invite`; `-`: read it from standard input."),
    ] = "",
    config: Annotated[str, typer.Option("--config", help="The vigil.toml of a node of the cluster.")] = "",
    key: Annotated[str, typer.Option("--key", help="The key file of a node of the cluster.")] = "",
    node: Annotated[str, typer.Option("--as", "--node", help="The name of this node. Default: the host name.")] = "",
    to: Annotated[str, typer.Option("--to", help="Where to write the configuration.")] = CONFIG,
    key_file: KeyPath = None,
    only_files: OnlyFiles = False,
    force: Force = False,
) -> None:
    """Join a cluster, with a member's token or with another node's configuration and keys, and start the service.

    If it fails, nothing is changed. If the node has all this already, it says "unchanged".
    """
    shell = shell_of(context)
    place = Path(to).absolute()
    keys = Path(key_file).absolute() if key_file else None
    running = run_afterwards(shell, to, only_files)
    force = force or shell.force
    trials: list[firewall.Trial] = []

    def write(found: setup.Joining, *more: setup.File) -> Config | None:
        if not force and repeated_setup.has_joined(found, place):
            setup.write_all(more, force=True)
            return None
        if running is not None:
            trials.extend(firewall.warn(shell, found.config))
        with _service_kept():
            setup.write_all(found.files, force=force, then=running, over=(*found.over, *more))
        return found.config

    if token:
        if config or key:
            raise ShellError("--token brings the configuration and the keys; leave --config and --key out")
        given = handover.Token.parse(textfile.secret(token, first_line=True) if token == "-" else token)
        made = None
        if not repeated_setup.has_used(given, place, node, keys):
            check_replaceable(to, force=force, restarts=running is not None)
            with handover.received(given) as files, setup.laid_out(files) as (config, key, extra):
                along = setup.Extra(extra, secret_files.files(files.get("secrets") or {}), files.get("electorate"))
                found = setup.joining(config, key, node or files["node"], place, keys, along)
                made = write(found, repeated_setup.receipt(given, place))
    elif config and key:
        check_replaceable(to, force=force, restarts=running is not None)
        made = write(setup.joining(config, key, node, place, keys))
    else:
        raise ShellError("expected --token TOKEN, or --config FILE and --key FILE of another node")
    if made is None:
        _say_unchanged(shell, starts=running is not None)
        return
    warn_of_addresses(shell, made)
    shell.say(f"{made.node.name} is part of cluster {made.cluster_name}: wrote {place}")
    shell.say(RUNS if running else "start it:  crm cluster start")
    firewall.warn_of_unheard(shell, made, trials)


def run_afterwards(shell: Shell, config: str, only_files: bool) -> Callable[[], None] | None:
    """Return a function that registers and starts the service, to be called when the files are in place.

    None if there is no service to start.
    """
    if only_files or config != CONFIG or service.why_not():
        return None

    def then() -> None:
        if service.is_active():
            service.stop()  # Otherwise the daemons would continue with the replaced files.
        before = service.register()
        try:
            bring_up(shell, config)
        except ShellError, KeyboardInterrupt:
            service.withdraw(before)
            raise

    return then


@contextmanager
def _service_kept() -> Iterator[None]:
    """Start the service again if the `with` block has stopped it and fails. The block restores the old files itself."""
    running = not service.why_not() and service.is_active()
    try:
        yield
    except ShellError, KeyboardInterrupt:
        if running and not service.is_active():
            service.start()
        raise


def check_replaceable(config: str, *, force: bool, restarts: bool) -> None:
    """Raise ShellError if this node's daemons run, and their files must not be replaced.

    This is the case if the cluster has other nodes, if this one runs services, or if the daemons are not restarted
    afterwards. `force` answers whether to replace the files, and nothing else.
    """
    if not force or not Path(config).exists():
        return  # Existing files are refused where the new ones are written.
    session = LiveSession(_run_dir_of(config))
    if not answers(session):
        return
    about, cib = StatusAnswer.ask(session), session.query_cib()
    session.close()
    if reason := in_use(about, cib):
        raise ShellError(f"{reason}; let it leave first:  {program()} cluster stop")
    if not restarts:
        raise ShellError(
            f"the daemons of this node run with the present files; stop them first:  {program()} cluster stop"
        )


def in_use(about: StatusAnswer, cib: etree._Element) -> str:
    """Return the reason why this node must stay in its cluster for now; "" if there is none.

    `about` is the answer of the API's `status`. A node that has never joined is not in the CIB, and is no reason.
    """
    here = about.node
    members = set(about.members)
    known = [node.get("uname", "") for node in cib.iterfind("configuration/nodes/node") if node.get("type") != "remote"]
    others = [name if name in members else f"{name} (not here now)" for name in {*known, *members} - {here}]
    if others:
        return f"this node is in the cluster {about.cluster} with {', '.join(sorted(others))}"
    nodes = (node for node in unpack(cib, int(time.time())).nodes if node.name == here)
    services = dict.fromkeys(leaf.top.id for node in nodes for leaf in services_on(node))
    return f"this node runs {', '.join(services)} in the cluster {about.cluster}" if services else ""


def _run_dir_of(config: str) -> str | None:
    """Return the run folder of a configuration. None, for the usual folder, if the file cannot be read."""
    try:
        return configuration.load(config).paths.run_dir
    except configuration.ConfigError:
        return None


def _is_key_of(config: str, path: Path) -> bool:
    """Return whether this configuration uses the key file."""
    try:
        return Path(configuration.load(config).key_file) == path
    except configuration.ConfigError:
        return False


@app.command()
def check(context: typer.Context, config: ConfigPath = CONFIG) -> None:
    """Check this node's configuration file and keys, and say what is wrong."""
    problems: list[str] = []
    try:
        loaded = configuration.load(config)
    except configuration.ConfigError as error:
        problems.extend(str(error).splitlines())
    else:
        problems.extend(usable.problems(loaded))
        problems.extend(hosts.only_here(loaded))
        problems.extend(_without_fencing(loaded))
        problems.extend(_of_alerts(loaded))
    if problems:
        raise ShellError(f"{len(problems)} problem{'' if len(problems) == 1 else 's'}", tuple(problems))
    warn_of_addresses(shell_of(context), loaded)
    shell_of(context).say(f"{config}: good")


def _of_alerts(config: Config) -> list[str]:
    """Return a problem if the configured user of alert agents does not exist. The default user may be missing."""
    user = config.alerts.user
    try:
        if user not in ("", type(config.alerts)().user):
            pwd.getpwnam(user)
    except KeyError:
        return [f"alerts.user: there is no user {user!r} on this node; alert agents would fail"]
    return []


def _without_fencing(config: Config) -> list[str]:
    """Return a problem if the CIB on this node's disk disables fencing, but the tie-breaker needs it."""
    tie_breaker = config.quorum.tie_breaker
    path = config.state_dir / "cib" / "cib.xml"
    if not tie_breaker.shared or tie_breaker.accept_without_fencing or not path.exists():
        return []
    try:
        disabled = without_fencing.is_disabled(etree.parse(str(path)).getroot())
    except (OSError, etree.XMLSyntaxError) as error:
        return [f"{path} cannot be read: {error}"]
    return [without_fencing.danger(tie_breaker.type)] if disabled else []
