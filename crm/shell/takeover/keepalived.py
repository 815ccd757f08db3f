"""The steps that change one node from keepalived to Vigil, and back.

`crm.workflows.migration.keepalived` has their parts.

Each step looks at the machine first, so a command can be repeated. At least one of the two systems starts at boot at
any moment. If both run, keepalived decides and Vigil only observes. keepalived ends only if the two agree
(`crm.workflows.migration.keepalived.agreement`). It starts again if its end changes anything.
"""

import shutil
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lxml import etree

from agents.checks import duplicate_address
from agents.common.net import local_addresses
from agents.common.net.local_addresses import Address
from agents.common.process.waiting import poll, wait_until
from agents.network.vrrp import handover, listener, settings
from agents.network.vrrp.router import BANNED, BESIDE_KEEPALIVED
from agents.runner.host import StepError
from agents.runner.paths import AgentPaths
from crm import config as configuration
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.verbs.target import edit, open_target
from crm.api.status_answer import StatusAnswer
from crm.cib import schema, xml
from crm.cib.replication import initial
from crm.cib.replication.store import CibStore
from crm.cib.settings import Reader
from crm.shell import textfile
from crm.shell.cluster import daemons, service, setup
from crm.shell.cluster.level import CONFIG
from crm.shell.loading import parse_text
from crm.shell.session import ShellError
from crm.shell.shell import Shell, wait_idle
from crm.shell.takeover import closed_ports
from crm.workflows.migration.importing import detect, texts
from crm.workflows.migration.importing.keepalived_conf import parsed
from crm.workflows.migration.importing.keepalived_vrrp import fingerprint, signed_instances
from crm.workflows.migration.importing.result import NotUnderstoodError
from crm.workflows.migration.keepalived import agreement, dump, process, speakers
from crm.workflows.migration.keepalived.agreement import Unit, Verdict
from crm.workflows.migration.keepalived.folder import CHANGE_OVER, ChangeOver

KEPT: Final = Path(CONFIG).with_name("from-keepalived")
"""This node's copy of the import, for the way back. It exists from the change until the node has gone back."""
SITE: Final = "site.crm"
ORIGIN: Final = "origin"
"""The file in `KEPT` with the path of keepalived.conf."""
START_LIMIT_S: Final = 90.0
MOVE_LIMIT_S: Final = 10.0
"""Time for a move of the addresses, besides VRRP's own timers."""
AGREE_LIMIT_S: Final = 12.0
"""Time for a passing difference from keepalived to end, as after its start."""
SETTLE_LIMIT_S: Final = 60.0
"""Longest wait for the checks and timers that verify a change."""
POLL_S: Final = 0.2


@dataclass(frozen=True, slots=True)
class _Import:
    """The folder of an import. `cib` has its resources, with VRRP switched on."""

    folder: Path
    change: ChangeOver
    cib: etree._Element

    @classmethod
    def read(cls, folder: Path, cluster: str) -> _Import:
        try:
            change = ChangeOver.read((folder / CHANGE_OVER).read_text(encoding="utf-8"))
        except (OSError, ValueError) as error:
            hint = f"to write it:  crm --force import lb1/keepalived.conf lb2/keepalived.conf --to {folder}"
            raise ShellError(f"{folder / CHANGE_OVER} cannot be used: {error}", (hint,)) from None
        if change.obstacles:
            raise ShellError("these files allow no change node by node", tuple(change.obstacles))
        site, source = Configuration(xml.empty(cluster, schema=schema.for_clients())), str(folder / SITE)
        site.apply(parse_text(textfile.read(source), source, Mode.UPDATE), Mode.UPDATE)
        speakers.switch_on(site, change)
        return cls(folder, change, site.root)

    def election_s(self, node: str) -> float:
        """Return the time in which an election ends and the addresses move."""
        given = (each["instances"] for each in speakers.resources(self.cib, "VRRP", node).values())
        instances = [settings.read_instance(text) for each in given for text in each.split(";")]
        return MOVE_LIMIT_S + max(((each.adverts + 1) * each.interval_ms / 1000 for each in instances), default=0)

    def held(self, node: str) -> list[str]:
        """Return the imported addresses that this machine has."""
        return [
            str(each)
            for each in local_addresses.held(speakers.addresses(self.cib, node).values(), local_addresses.addresses())
        ]


def switch(shell: Shell, folder: Path, name: str, conf: Path) -> None:
    """Change this node to Vigil. Switch VRRP off if it is the last one."""
    _check_machine(shell)
    given = daemons.load(str(folder / "vigil.toml"))
    made = _Import.read(folder, given.cluster_name)
    if not KEPT.is_dir():
        _join(shell, made, name or _own_name(given), conf)
    elif any(textfile.read(str(KEPT / each)) != textfile.read(str(folder / each)) for each in (SITE, CHANGE_OVER)):
        raise ShellError(f"this node has changed with another import than {folder}; first:  crm takeover back")
    config = daemons.load(CONFIG)
    node, store = config.node.name, config.state_dir / "cib"
    if not store.exists():  # Each node gets the whole configuration, because the others may be off.
        initial.save_document(CibStore(store), made.cib)
    # On a node that has changed already, Vigil has proven itself. A keepalived that has returned there just ends.
    has_changed = process.DROP_IN.exists()
    if local_addresses.keepalived() and not has_changed:
        process.let_decide(each.ip for each in speakers.placed(made.cib, node).values())
    service.register()
    daemons.bring_up(shell, CONFIG)
    agreed: list[Verdict] = []
    if local_addresses.keepalived() or not has_changed:
        _await_speakers(shell, made, node)
        running, _ = _ask(agreement.units(made.cib, node))
        agreed = [] if has_changed else _agree(shell, made, config)
        _block_keepalived()
        process.kill(speakers.virtual_macs(made.cib, node), running.table if running else dump.USUAL_TABLE)
    process.end_deciding()
    wait_until(lambda: not _states(shell, node) & set(BESIDE_KEEPALIVED), START_LIMIT_S, POLL_S)
    _verify(shell, made, config, agreed)
    shell.say(f"{node} runs Vigil, and has {', '.join(made.held(node)) or 'no service address'}")
    _finish(shell, made, node)


def _join(shell: Shell, made: _Import, node: str, conf: Path) -> None:
    """Write this node's files, unless something stands in the way."""
    keys = made.folder / "keys"
    if not keys.exists():
        raise ShellError(
            f"{keys} is missing; all nodes need the same one",
            (f"copy it from another node, or on the first one:  crm cluster keygen --key-file {keys}",),
        )
    joining = setup.joining(str(made.folder / "vigil.toml"), str(keys), node, Path(CONFIG), None)
    store = joining.config.state_dir / "cib"
    if store.exists() or daemons.are_started(shell.run_dir):
        raise ShellError(f"this machine is a node of a cluster already ({store}); nothing was changed")
    doubts = [*made.change.doubts, *_differences(made, node, conf)]
    if pids := process.strangers():
        doubts.append(f"{process.UNIT} has not started keepalived (process {pids[0]}), so it may be started again")
    running, unasked = _ask(agreement.units(made.cib, node))
    if running and (signed := ", ".join(each.name for each in running.routers if each.signs)):
        raise ShellError(
            f"keepalived still runs {signed} with auth_hmac, so two nodes would be master; nothing was changed",
            ("remove auth_hmac, and reload keepalived on all nodes:  crm help guide/keepalived",),
        )
    _accept(shell, [*doubts, *unasked, *(agreement.unimported(made.cib, node, running) if running else ())])
    closed_ports.check(shell, joining.config)
    kept = {each: textfile.read(str(made.folder / each)) for each in (SITE, CHANGE_OVER)}
    files = [setup.File(KEPT / each, text, 0o600) for each, text in {**kept, ORIGIN: str(conf.absolute())}.items()]
    setup.write_all([*joining.files, *_told_states(made, node, running), *files], force=True)
    _follow(agreement.units(made.cib, node), running)


def _told_states(made: _Import, node: str, running: dump.Running | None) -> list[setup.File]:
    """Return the files from which ocf:vigil:Notify learns that keepalived has run the scripts for this state."""
    folder = AgentPaths.from_environment().rsctmp
    states = {} if running is None else agreement.told_states(made.cib, node, running)
    return [setup.File(folder / f"Notify-{name}.kept", f"{state}\n", 0o644) for name, state in states.items()]


def _ask(units: Sequence[Unit]) -> tuple[dump.Running | None, list[str]]:
    """Return what keepalived does, or else why that is unknown. Neither is there without keepalived or VRRP."""
    try:
        return process.ask() if units and local_addresses.keepalived() else None, []
    except (StepError, OSError) as error:
        return None, [
            f"keepalived's states and checks are unknown, because {error}"
        ] if local_addresses.keepalived() else []


def _follow(units: Sequence[Unit], running: dump.Running | None) -> None:
    """Let the files that stand for a MASTER without addresses show keepalived's state."""
    for unit in units:
        for sign in (Path(each) for each in unit.members.values() if isinstance(each, str)):
            if running is not None and unit.role(running) == dump.MASTER:
                sign.touch()
            elif running is not None:
                sign.unlink(missing_ok=True)


def _verdicts(shell: Shell, node: str) -> list[Verdict]:
    cib, present = shell.live.query_cib(), local_addresses.addresses()

    def is_present(member: Address | str) -> bool:
        return Path(member).exists() if isinstance(member, str) else bool(local_addresses.held((member,), present))

    return agreement.verdicts(cib, node, is_present)


def _agree(shell: Shell, made: _Import, config: configuration.Config) -> list[Verdict]:
    """Return Vigil's verdicts once they agree with keepalived. Otherwise stop Vigil, and raise ShellError."""
    node = config.node.name
    for left_s in poll(AGREE_LIMIT_S, POLL_S):
        wait_idle(shell.live)
        verdicts = _verdicts(shell, node)
        running, doubts = _ask([each.unit for each in verdicts])
        roles: list[str] = []
        if running is not None:
            doubts += (text for each in verdicts for text in agreement.other_results(each, running))
            roles += (text for each in verdicts for text in agreement.other_roles(each, running))
        if not (roles or doubts) or not left_s:
            break
        _follow([each.unit for each in verdicts], running)
    if not roles and (shell.force or not doubts):
        _accept(shell, doubts)
        return verdicts if running is not None else []
    hint = "keepalived ignores a script that it cannot run or finds insecure; see:  journalctl -u keepalived"
    forced = "" if roles else " (--force goes on nevertheless)"
    said = _withdraw(made, config)
    raise ShellError(
        f"Vigil does not agree with keepalived, so {said}{forced}", (*doubts, *roles, *[hint][: len(doubts)])
    )


def _withdraw(made: _Import, config: configuration.Config) -> str:
    """Undo a change that has not ended keepalived yet. Return the result in words."""
    service.disable()
    service.stop()
    _forget(config)
    if not speakers.resources(made.cib, "Director"):
        return "keepalived runs on as before, and Vigil has stopped"
    process.restart()  # The stop of a Director removes the virtual server from the kernel.
    return "Vigil has stopped, and keepalived was restarted for its virtual servers"


def _verify(shell: Shell, made: _Import, config: configuration.Config, agreed: Sequence[Verdict]) -> None:
    """Check that the end of keepalived has changed nothing. Otherwise start it again, and raise ShellError."""
    node = config.node.name

    def changes() -> list[str]:
        return list(agreement.changes(agreed, _verdicts(shell, node)))

    if not agreed:
        return
    wait_until(
        lambda: bool(changes()), min(SETTLE_LIMIT_S, agreement.settling_ms(made.cib, node, agreed) / 1000), POLL_S
    )
    if wait_until(lambda: not changes(), MOVE_LIMIT_S / 2, POLL_S) or not (found := changes()):
        return
    if shell.force:
        _accept(shell, found)
        return
    with handover.leaving(config.run_dir):
        _hands_over(shell, made, node)
        _stop_vigil()
    _start_keepalived(shell, config)
    raise ShellError(f"Vigil did not go on as keepalived had, so {node} runs keepalived again", tuple(found))


def _finish(shell: Shell, made: _Import, node: str) -> None:
    wait_until(lambda: node in _online(shell), START_LIMIT_S, POLL_S)
    wait_idle(shell.live)
    cib, online = shell.live.query_cib(), _online(shell)
    if was_on := bool(speakers.resources(cib, "VRRP")):
        nodes = [each.name for each in daemons.load(CONFIG).nodes]
        if waiting := [each for each in nodes if each not in online or not speakers.has_changed(cib, each)]:
            shell.say(f"VRRP stays on. Next, on {' and on '.join(waiting)}:  crm takeover keepalived {made.folder}")
            shell.say("if that is done already, repeat it when all nodes are online (same keys, open ports)")
            return
        if not wait_until(lambda: not speakers.unelected(shell.live.query_cib(), nodes), made.election_s(node), POLL_S):
            names = ", ".join(speakers.unelected(shell.live.query_cib(), nodes))
            why = f"no node is master of {names}: all checks fail, or another machine still runs keepalived"
            _accept(shell, [why], "VRRP stays on")
        _configure(shell, speakers.switch_off, made.change)
    rivals = _rivals(made, node)
    if rivals and was_on and not shell.force:
        _configure(shell, speakers.switch_on, made.change)
    _accept(shell, rivals, f"the change is not complete{', so VRRP is on again' * was_on}; repeat it after the repair")
    shell.say("the change is complete, and VRRP is off")


def _rivals(made: _Import, node: str) -> list[str]:
    """Return the signs of another machine with the addresses. A forgotten backup shows only while VRRP is off."""
    try:
        if heard := listener.other_router(
            [each for unit in agreement.units(made.cib, node) for each in unit.instances]
        ):
            return [f"{heard}: stop keepalived or VRRP there"]
        return [f"{each.cause}. On this node, {each.remedy}" for each in duplicate_address.others(made.held(node))]
    except OSError as error:
        return [f"this node cannot look for other routers: {error}"]


def runs_alone(shell: Shell) -> bool:
    """Return whether this machine runs keepalived, and not Vigil."""
    return bool(local_addresses.keepalived()) and not daemons.are_started(shell.run_dir)


def back(shell: Shell) -> None:
    """Hand this node's addresses to another one, stop Vigil, and start keepalived."""
    _check_machine(shell)
    config = daemons.load(CONFIG)
    made, node = _Import.read(KEPT, config.cluster_name), config.node.name
    process.check_startable()
    doubts = _differences(made, node, Path(textfile.read(str(KEPT / ORIGIN))))
    if runs_alone(shell):
        service.disable()
        process.allow()
    elif daemons.are_started(shell.run_dir):
        _leave(shell, made, config, doubts)
    else:
        unknown = "Vigil does not run here, so the other nodes may not speak VRRP; first:  crm cluster start"
        _accept(shell, [*doubts, *([unknown] if process.DROP_IN.exists() else [])])
        process.allow()
        service.disable()
    _start_keepalived(shell, config)
    shell.say(f"{node} runs keepalived. If another node still runs Vigil, there:  crm takeover back")


def _start_keepalived(shell: Shell, config: configuration.Config) -> None:
    try:
        process.start()
    except StepError as error:
        _block_keepalived()
        service.register()
        daemons.bring_up(shell, CONFIG)
        raise ShellError(f"keepalived does not start, so Vigil runs again: {error}") from None
    _forget(config)


def _forget(config: configuration.Config) -> None:
    process.end_deciding()
    # A later change begins with its own import, or with the configuration of the nodes that still run.
    with suppress(FileNotFoundError):
        (config.state_dir / "cib").rename(config.state_dir / time.strftime("cib-until-%Y%m%d-%H%M%S"))
    shutil.rmtree(KEPT)


def _leave(shell: Shell, made: _Import, config: configuration.Config, doubts: list[str]) -> None:
    node = config.node.name
    daemons.bring_up(shell, CONFIG)
    wait_until(lambda: node in _online(shell), START_LIMIT_S, POLL_S)
    cib, online = shell.live.query_cib(), _online(shell)
    if Reader(cib).option("maintenance-mode").is_true:
        raise ShellError("the addresses cannot move during maintenance; first:  crm maintenance off")
    doubts = [*doubts, *speakers.doubts_about_leaving(cib, made.cib, node)]
    is_on = bool(speakers.resources(cib, "VRRP"))
    if not is_on and (absent := [each.name for each in config.nodes if each.name not in online]):
        doubts.append(f"{', '.join(absent)} is not online. It would return without VRRP, and take the addresses too")
    _accept(shell, doubts)
    if not is_on:
        _configure(shell, speakers.switch_on, made.change)
    with handover.leaving(config.run_dir):
        if not local_addresses.keepalived() and not _hands_over(shell, made, node):
            held = ", ".join(made.held(node)) or "over"
            why = f"no other node takes {held}, so clients would wait for keepalived's start and election"
            _accept(shell, [why], f"{node} still runs Vigil, with VRRP on")
        _stop_vigil()


def _hands_over(shell: Shell, made: _Import, node: str) -> bool:
    return wait_until(
        lambda: not made.held(node) and _states(shell, node) <= {"", *BANNED}, made.election_s(node), POLL_S
    )


def _stop_vigil() -> None:
    process.allow()
    service.disable()
    service.stop()


def _check_machine(shell: Shell) -> None:
    if shell.host:
        raise ShellError(f"this changes the machine on which you type it: log in to {shell.host}")
    if reason := service.why_not():
        raise ShellError(f"{reason}; a takeover works on nodes whose services systemd runs")


def _own_name(config: configuration.Config) -> str:
    """Return which node this is. The names come from `router_id`, so the addresses say more than the host's name."""
    present = {str(address) for _, address in local_addresses.addresses()}
    found = [each.name for each in config.nodes if any(end.host in present for end in each.endpoints)]
    return found[0] if len(found) == 1 else setup.own_name([each.name for each in config.nodes])


def _differences(made: _Import, node: str, conf: Path) -> list[str]:
    """Return the doubts about this node's keepalived.conf. Raise ShellError if its keepalived would ignore Vigil."""
    try:
        root = parsed(texts.read(conf), detect.included, node, [])
    except NotUnderstoodError as error:
        return [str(error)]
    # The file may have changed since the import, or an older Vigil has made the import.
    if signed := signed_instances(root):
        raise ShellError("this file allows no change node by node; nothing was changed", tuple(signed))
    found = fingerprint(root)
    return [] if found == made.change.fingerprints.get(node) else [f"{conf} differs from what was imported for {node}"]


def _accept(shell: Shell, doubts: Sequence[str], otherwise: str = "nothing was changed") -> None:
    if doubts and not shell.force:
        raise ShellError(f"{otherwise} (--force goes on nevertheless)", tuple(doubts))
    for doubt in doubts:
        shell.warn(f"accepted: {doubt}")


def _await_speakers(shell: Shell, made: _Import, node: str) -> None:
    if not wait_until(lambda: node in _online(shell) and all(_states(shell, node)), START_LIMIT_S, POLL_S):
        raise ShellError(f"VRRP has not started on {node}, so keepalived was left alone; see  crm status")
    wait_idle(shell.live)
    managed = set(map(str, speakers.addresses(shell.live.query_cib(), node).values()))
    orphans = [f"the cluster has no resource for {each}" for each in made.held(node) if each not in managed]
    _accept(shell, orphans, "keepalived was left alone")


def _block_keepalived() -> None:
    setup.write_all([setup.File(process.DROP_IN, process.DROP_IN_TEXT, 0o644)], force=True)


def _configure(shell: Shell, step: Callable[[Configuration, ChangeOver], None], change: ChangeOver) -> None:
    def action(cib: etree._Element) -> None:
        edited = Configuration(cib)
        step(edited, change)
        cib[:] = list(edited.root)

    edit(open_target(), action)
    wait_idle(shell.live)


def _online(shell: Shell) -> set[str]:
    return StatusAnswer.ask(shell.live).online


def _states(shell: Shell, node: str) -> set[str]:
    return set(speakers.states(shell.live.query_cib(), node).values())
