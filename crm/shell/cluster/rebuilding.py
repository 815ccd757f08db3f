"""Implement `crm backup rebuild`: one new server becomes the site.

Theory of operation. The new cluster has new keys and a new mark for its backups. So an old server that comes back can
neither join it nor touch its backups. It gets its resources last, in one transaction. Until then the command can be
repeated, and no service starts on a part of its data. Whatever lies at the place of some data is set aside.
"""

import ipaddress
import json
import socket
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from lxml.etree import _Element

from agents.backup import agent, fetching, images, layout, needs
from agents.backup.kinds.table import data_of
from agents.backup.layout import CLUSTER, Backup
from agents.backup.repository import Repository
from agents.backup.restic import Restic
from agents.backup.scratch import Scratch
from agents.common.formats.replication_record import RESTORE, TAKE_OVER
from agents.common.linux import durable, presence
from agents.databases.postgresql.data_folder import SKIPPED
from agents.databases.setup.server import Server as Folder
from agents.runner.host import StepError, own_addresses, run
from agents.sdk import AgentFailure
from crm import config as configuration
from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.verbs import backups, lifecycle, secrets
from crm.admin.verbs.backups import Entry
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.resources import state_of
from crm.admin.verbs.target import edit
from crm.cib import xml
from crm.health.backups import ago
from crm.health.status import names
from crm.policy.reasons.words import listed
from crm.shell import named_risks
from crm.shell.cluster import backup_file, daemons, setup
from crm.shell.cluster.init_and_join import run_afterwards
from crm.shell.cluster.level import CONFIG
from crm.shell.session import ShellError
from crm.shell.shell import Shell
from crm.workflows.backup import moving, orders, restoring
from crm.workflows.backup.restoring import format_time
from crm.workflows.backup.setup import make_site, write_resource
from crm.workflows.protect.folders.resources import mirrors

START_S: Final = 1800
_PURPOSE: Final = "rebuild"
_LEFT: Final = (
    "The cluster has new keys. Make new certificates for its users:  crm cluster certificate USER",
    "Add a second server, which gets services only after:  crm fencing setup",
)


@dataclass(frozen=True, slots=True)
class Wish:
    repository: Repository
    time_s: int
    site: str
    name: str
    address: str
    public: str
    ips: Sequence[str]
    scratch: str
    config: str


def rebuild(shell: Shell, wish: Wish) -> None:
    if shell.preview:
        raise ShellError("this has no preview, because it has to install restic first. It shows its plan and asks")
    try:
        _rebuild(shell, wish)
    except (StepError, AgentFailure, OSError, ValueError) as error:
        raise ShellError(str(error), ("No backup was changed. Remove the cause, and repeat the command.",)) from None


def _rebuild(shell: Shell, wish: Wish) -> None:
    server, address = _describe_server(shell, wish)
    if installed := needs.install_tools():
        shell.warn(f"Installed {listed(installed)}.")
    scratch = Scratch(wish.scratch or agent.SCRATCH)
    scratch.prepare()
    restic = Restic(wish.repository, scratch.cache)
    chosen = _choose(layout.list_backups(restic.list_snapshots()), wish)
    with scratch.folder(_PURPOSE, CLUSTER) as work:
        packed = (fetching.fetch(restic, chosen[CLUSTER], work).top / layout.CONFIGURATION).read_bytes()
    document = backup_file.unpack(packed, wish.repository.password)
    cib = xml.parse(str(document["cib"]).encode())
    old_nodes = [each.get("uname", "") for each in cib.iterfind("configuration/nodes/node")]
    told, former = moving.adapt(cib, server, chosen), orders.need_settings(cib)
    write_resource(cib, former.id, {"site": make_site(), "scratch": wish.scratch}, wish.repository)
    entries = [each for each in backups.list_entries(cib) if each.name in chosen and each.name != CLUSTER]
    _ask(shell, document, server, old_nodes, [*_list_ages(entries, chosen), *told])
    loaded = _begin_cluster(shell, wish, str(document["cluster"]), server.name, address)
    left = [line for each in entries for line in _restore(shell, restic, scratch, each, chosen[each.name], loaded)]
    stored = {**(document.get("secrets") or {}), former.id: wish.repository.secrets}
    failures = _start(shell, cib, stored, server.name, entries)
    for each in entries:
        durable.delete(_locate_mark(scratch, each))
    for line in (f"{server.name} is the site {document['cluster']} now.", *_list_ages(entries, chosen)):
        shell.say(line)
    for sighting in names.sightings(state_of(shell.live)):
        shell.say(sighting.sentence)
    earlier = f"The old site's backups stay until you remove them:  crm backup list --site {former.site}"
    shell.say("\n  - ".join(("Left to you:", *left, *_LEFT, earlier)))
    if failures:
        raise ShellError(failures[0], tuple(failures[1:]))


def _describe_server(shell: Shell, wish: Wish) -> tuple[moving.Server, str]:
    """Return this machine, and its address for the cluster. Raise ShellError unless it is new."""
    interfaces, name, address = own_addresses(), wish.name or socket.gethostname().partition(".")[0], wish.address
    if presence.exists(wish.config):
        loaded = daemons.load(wish.config)
        if len(loaded.nodes) > 1 or not daemons.answers(shell.live) or _has_resources(shell.live.query_cib()):
            raise ShellError(f"this machine is in a cluster ({wish.config}); expected a new server. See:  crm status")
        name, address = loaded.node.name, address or loaded.nodes[0].endpoints[0].host
    routes = json.loads(run("ip", "-json", "route", "show", "default") or "[]")
    cards = {each.get("dev") for each in routes} or set(interfaces.values())
    usual = [each.ip for each in sorted(interfaces, key=lambda each: each.version) if interfaces[each] in cards]
    if not (address or len(usual) == 1 or (routes and usual)):
        raise ShellError(f"which address is this node's? Expected --address with one of {', '.join(map(str, usual))}")
    address = address or str(usual[0])
    pairs = [each.partition("=")[::2] for each in wish.ips]
    ips = {_read_address("--ip", old): _read_address("--ip", new) for old, new in pairs}
    return moving.Server(name, _read_address("--public-address", wish.public or address), interfaces, ips), address


def _read_address(option: str, text: str) -> str:
    try:
        return str(ipaddress.ip_address(text))
    except ValueError:
        raise ShellError(f"{option} has {text!r}; expected an address such as 192.0.2.10") from None


def _has_resources(cib: _Element) -> bool:
    return cib.find("configuration/resources/*") is not None


def _choose(every: Sequence[Backup], wish: Wish) -> dict[str, Backup]:
    """Return the backup of each service. The old site may still make backups, so the newest site is no safe guess."""
    sites = {each.site: each for each in every if each.service == CLUSTER}
    if not sites:
        raise ShellError(f"{wish.repository.place} has no backup of a cluster")
    if (site := wish.site or (next(iter(sites)) if len(sites) == 1 else "")) not in sites:
        lines = (
            f"--site {name}: last backup {format_time(each.time_s)}, on {each.node}" for name, each in sites.items()
        )
        raise ShellError("which site of the repository is meant? Expected one of", tuple(lines))
    own = [each for each in every if each.site == site and each.reason != layout.Reason.RESTORE]
    found = {
        name: restoring.choose([each for each in own if each.service == name], wish.time_s)
        for name in {each.service for each in own}
    }
    if found[CLUSTER] is None:
        raise ShellError(f"the site has no backup of that time; its first one is of {format_time(own[0].time_s)}")
    return {name: each for name, each in found.items() if each}


def _list_ages(entries: Sequence[Entry], chosen: Mapping[str, Backup]) -> Iterator[str]:
    for each in (each for each in entries if each.has_data):
        time_s = chosen[each.name].time_s
        yield f"{each.name}: the data are of {format_time(time_s)}, {ago(time_s, int(time.time()))}."


def _ask(shell: Shell, document: Mapping[str, Any], server: moving.Server, old: list[str], plan: Sequence[str]) -> None:
    first = f"{server.name} becomes the site {document['cluster']}. It installs and restores the services."
    for line in (first, *plan):
        shell.warn(line)
    text = (
        f"This server cannot fence {listed(old, len(old))}. If one runs or comes back, each service runs twice, "
        "with different data. Switch them off for good first."
    )
    named_risks.require(shell, [Risk(RiskCode.MULTIPLE_ACTIVE, "", text)])


def _begin_cluster(shell: Shell, wish: Wish, cluster: str, name: str, address: str) -> configuration.Config:
    if not presence.exists(place := Path(wish.config).absolute()):
        if presence.exists(keys := place.with_name("keys")):
            raise ShellError(f"{keys} exists. The new site needs keys of its own; move that file away")
        shell.warn(f"Starting the cluster {cluster} on {name}.")
        start = run_afterwards(shell, wish.config, only_files=False) or (lambda: daemons.bring_up(shell, wish.config))
        wanted = setup.Wanted(cluster, (f"{name}={address}",), name, place, keys)
        setup.init(wanted, then=start, defaults=wish.config == CONFIG)
    return daemons.load(wish.config)


def _locate_mark(scratch: Scratch, entry: Entry) -> Path:
    """Return the file which says that a service's folders have only what this command has put there."""
    return scratch.top / f".rebuilding.{entry.name}"


def _restore(
    shell: Shell, restic: Restic, scratch: Scratch, entry: Entry, backup: Backup, loaded: configuration.Config
) -> list[str]:
    shell.warn(f"Installing and restoring {entry.name}.")
    with scratch.folder(_PURPOSE, entry.name) as work:
        fetched = fetching.fetch(restic, backup, work, translates=False)
        manifest, folder = fetched.manifest, fetched.top / layout.NEEDS
        gap = needs.install(folder, manifest.owners, loaded.state_dir)
        fetched.translate_owners()  # The accounts exist only now.
        left = [f"Install what {entry.name} needs by hand, because {each}." for each in gap.problems]
        others = (each for each in gap.packages if each.offered != each.version and each.role != "needed")
        left += (f"{entry.name} has {each.name} {each.offered} in the place of {each.version}." for each in others)
        data = data_of(entry.subject)
        if not presence.exists(mark := _locate_mark(scratch, entry)):
            aside = filter(None, map(_set_aside, fetching.list_places(data, fetched)))
            left += (
                f"{each} has what was at the place of {entry.name}'s data. Delete it if nobody needs it."
                for each in list(aside)
            )
            durable.write(mark, "")
        if entry.subject.projects:
            run("systemctl", "enable", "--now", "docker.service")
            images.load(restic, manifest.images, work)
        fetching.check_fits(data, fetched)
        fetching.place(data, fetched, str(loaded.nodes[0].id))
        needs.install_projects(folder, loaded.node.name, loaded.run_dir / "resolved.json")
    return left


def _set_aside(place: str) -> Path | None:
    if presence.is_file(place):
        return Path(place).rename(f"{place}.before-vigil.{time.strftime('%Y%m%d.%H%M%S')}")
    return Folder((), "", Path(place), "", ()).set_aside(SKIPPED)


def _start(
    shell: Shell, cib: _Element, stored: Mapping[str, Mapping[str, str]], node: str, entries: Sequence[Entry]
) -> list[str]:
    """Give the cluster its resources. Return a sentence for each service that does not run."""
    target, restored = shell.live, {each for entry in entries for each in entry.holders}
    shell.warn("Starting the services.")
    for resource, name in secrets.referred_to(cib):
        secrets.hide(target, resource, name, stored[resource][name], cib=False)
    choices = [TAKE_OVER.format(each.id) for each in mirrors(cib) if each.id in restored]
    for name in choices:
        target.call("attribute.update", node=node, name=name, value=RESTORE, lifetime="reboot")
    edit(target, lambda now: moving.adopt(now, cib))
    if catching_up.wait(lambda: " ".join(_list_starting(shell, entries)), START_S, shell.warn) == "":
        lifecycle.idle_by(target, time.monotonic() + START_S)
    state = state_of(target)
    # A clone has more instances than one node can run.
    active = {one.config_id for each in state.resources for one in each.leaves() if one.active_nodes}
    down = [
        each
        for each in state.resources
        if any(one.config_id not in active for one in each.leaves()) and each.id not in _stopped(cib)
    ]
    return [f"{each.id} does not run. To see why:  crm why {each.id}" for each in down]


def _list_starting(shell: Shell, entries: Sequence[Entry]) -> Iterator[str]:
    """Yield the data that no node serves yet, unless they have failed."""
    state = state_of(shell.live)
    for each in (each for each in entries if each.has_data and each.held not in _stopped(state.cib)):
        instances = (one for holder in each.holders for one in backups.list_instances(state, holder))
        if not backups.find_source(state, each) and not any(any(one.fail_counts.values()) for one in instances):
            yield f"{each.name} is starting."


def _stopped(cib: _Element) -> set[str]:
    return {
        each.get("id", "")
        for each in cib.iterfind("configuration/resources/*")
        if backups.is_disabled(cib, each.get("id", ""))
    }
