"""Write the files from which a lab's nodes start: vigil.toml for each node, the keys, and the hosts table.

The settings come from the functions that `crm cluster init` uses, so a lab behaves as servers do. docs/reference/lab.md
lists each setting that differs, and a test compares that list with the files.
"""

import contextlib
from dataclasses import asdict, replace
from pathlib import Path

from crm import config
from crm.cib.replication import initial
from crm.cib.replication.store import CibStore
from crm.config.resolved import Kept
from crm.shell.lab import disk
from crm.shell.lab.layout import (
    MESSAGING_PORT,
    POWER_SUBNET,
    PROVIDER_GATEWAY,
    SWITCH_ADDRESS,
    Isolation,
    Lab,
    LabError,
    TieBreaker,
    Timers,
)
from messaging.arbiter import certificates
from messaging.tiebreak import qdisk
from messaging.wire import keyring
lazy from crm.config import credentials
lazy from crm.config.certificates import Role

QDISK_LABEL = "lab"
SECOND_PORT = 5416


def write_configuration(lab: Lab) -> None:
    """Write everything that the nodes need before they are powered on."""
    lab.keys.touch(mode=0o600)
    lab.keys.write_text(keyring.generate(), encoding="ascii")
    hosts = ["127.0.0.1 localhost", *(f"{lab.address(node)} {node}" for node in lab.machines)]
    (lab.folder / "hosts").write_text("\n".join(hosts) + "\n", encoding="ascii")
    if lab.tie_breaker is TieBreaker.QDISK:
        qdisk.make(str(lab.quorum_disk), lab.name, QDISK_LABEL)
    if lab.tie_breaker is TieBreaker.ARBITER:
        certificates.make_authority(lab.arbiter_folder)
        certificates.add_cluster(lab.arbiter_folder, lab.name)
    lab.shared.mkdir()
    _write_credentials(lab)
    own_disks = lab.isolation is Isolation.MACHINE and not lab.rootless
    for node in lab.nodes:
        lab.state_dir(node).mkdir(parents=True)
        lab.run_dir(node).mkdir(parents=True)
        if own_disks and (why := disk.make(lab.disk(node), forgets=lab.forgetting_disks)):
            if lab.systemd or lab.forgetting_disks:
                raise LabError(why)
            own_disks = False
        if own_disks:
            lab.disk_mark(node).touch()
        lab.config(node).write_text(config.render(node_configuration(lab, node)), encoding="utf-8")
        check(lab.config(node).absolute(), node if lab.isolation is Isolation.MACHINE else "")
        # All nodes start at once, so any of them may be the first of the cluster.
        initial.save(CibStore(lab.state_dir(node) / "cib"), lab.name)


def check(file: Path, host: str = "") -> None:
    """Check a node's vigil.toml here, so that the node need not load the libraries for it when it starts.

    `host`: name of the host that the file is for, by default of this one.
    """
    with contextlib.suppress(config.ConfigError):  # the node reports it
        Kept(str(file), host).write(config.load(file).to_resolved_json(file))


def _write_credentials(lab: Lab) -> None:
    """Write the credentials that each remote machine needs to join the cluster."""
    if not lab.remotes:
        return
    for remote in lab.remotes:
        lab.run_dir(remote).mkdir(parents=True)
        credentials.write(lab.credentials(remote), credentials.issue(lab.keys, remote, Role.REMOTE))


def node_configuration(lab: Lab, node: str) -> config.Config:
    """Return the configuration of a node. With process isolation it reaches each peer through the keeper's relay."""
    machine = lab.isolation is Isolation.MACHINE
    port = MESSAGING_PORT if machine else lab.listen_port(node)

    def endpoint(other: str) -> config.Endpoint:
        if machine:
            return config.Endpoint(lab.address(other), port)
        return config.Endpoint("127.0.0.1", port if other == node else lab.relay_port(node, other))

    links = [config.Link("unicast", port, "", "", 0)]
    addresses = {other: [str(endpoint(other))] for other in lab.nodes}
    if lab.second_link:
        links.append(config.Link("unicast", SECOND_PORT, "", "", 0))
        for other, own in addresses.items():
            own.append(str(config.Endpoint(f"{POWER_SUBNET}.{lab.number(other)}", SECOND_PORT)))
    try:
        server = config.example(
            lab.name,
            list(addresses.items()),
            this_node=node,
            links=links,
            timers=asdict(lab.timers),
            tie_breaker=_tie_breaker(lab, node),
            watchdog=config.Watchdog(str(lab.watchdog(node)), lab.watchdog_ms) if lab.watchdog_ms else None,
            key_file=str(lab.keys.absolute()),
            paths=config.Paths(str(lab.state_dir(node).absolute()), str(lab.run_dir(node).absolute()), "", "info"),
        )
    except config.ConfigError as error:
        raise LabError(f"the lab cannot be made so: {error}") from None
    gateway = config.Endpoint(lab.address(node), lab.gateway_port(node))
    return replace(
        server,
        alerts=server.alerts if _all_users_reach_the_programs(lab, node) else config.Alerts(user=""),
        # A machine has its own loopback, where no other program can use the port.
        metrics=config.Metrics(config.Endpoint("127.0.0.1", config.DEFAULT_METRICS_PORT) if machine else None),
        api=config.Api(listen=gateway) if lab.gateways else server.api,
    )


def timers_for(deadtime_ms: int) -> Timers:
    """Return the timers that a server has with this deadtime. Raise LabError if no server may have it."""
    try:
        found = config.example("lab", [("n1", [SWITCH_ADDRESS])], deadtime_ms=deadtime_ms).timers
    except config.ConfigError as error:
        raise LabError(f"--deadtime-ms {deadtime_ms}: {error}") from None
    return Timers(found.keepalive_ms, found.warntime_ms, found.deadtime_ms, found.initdead_ms)


def _all_users_reach_the_programs(lab: Lab, node: str) -> bool:
    """Return whether the user of alert agents can run Vigil's agents. A checkout may be in a private folder."""
    closed = {folder for path in disk.programs() for folder in disk.closed_on_the_way(path)}
    if lab.disk(node).exists():
        closed -= disk.to_open(disk.programs(), own_tmp=lab.systemd)
    return not closed


def _tie_breaker(lab: Lab, node: str) -> config.TieBreaker:
    match lab.tie_breaker:
        case TieBreaker.NONE:
            return config.TieBreaker()
        case TieBreaker.PING:
            machine = lab.isolation is Isolation.MACHINE
            gateway = PROVIDER_GATEWAY if lab.provider else SWITCH_ADDRESS
            target = gateway if machine else f"127.0.0.1:{lab.ping_port(node)}"
            # A lab has no data to lose. So fencing may be switched off, to see what happens then.
            return config.TieBreaker("ping", (target,), accept_without_fencing=True)
        case TieBreaker.QDISK:
            return config.TieBreaker("qdisk", device=str(lab.quorum_disk.absolute()))
        case TieBreaker.ARBITER:
            return config.TieBreaker(
                "arbiter",
                address=f"{lab.power_address}:{lab.arbiter_port()}",
                certificate=str(lab.arbiter_folder.absolute() / "clusters" / f"{lab.name}.pem"),
            )
