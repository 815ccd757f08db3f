"""The steps of a takeover. They share data in a folder that the operator copies to every node."""

import json
import shutil
from pathlib import Path
from typing import Any, Final

from lxml import etree

from agents.checks.port_probe import Answer
from agents.common.process.waiting import poll
from crm import config as configuration
from crm.admin.editing.configuration import Mode
from crm.admin.verbs.target import Target, edit
from crm.api.client import COMMANDS_FOLDER, socket_path
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.cib.settings import Reader
from crm.config import ports
from crm.shell.cluster import firewall, service, setup
from crm.shell.cluster.daemons import await_end, bring_up, running_processes
from crm.shell.cluster.level import CONFIG
from crm.shell.loading import load_xml
from crm.shell.session import ShellError
from crm.shell.shell import Shell, wait_idle
from crm.shell.takeover import closed_ports, commands, pacemaker, remotes, runtime_state, sbd, watchdog
from crm.shell.takeover.plan import Plan, changes, where
from crm.shell.takeover.runtime_state import RuntimeState

RAN: Final = "ran.json"
STATE: Final = "state.json"
CIB: Final = "cib.xml"
JOIN_LIMIT_S: Final = 120.0
POLL_S: Final = 0.5


def detach(plan: Plan, folder: Path) -> None:
    """Put the Pacemaker cluster into maintenance mode, and write the data for the other steps into the folder."""
    try:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    except OSError as error:
        raise ShellError(f"cannot make {folder}: {error.strerror}") from None
    pacemaker.set_maintenance(on=True)
    pacemaker.settle()
    keys = folder / "keys"
    files = [
        setup.File(folder / "vigil.toml", configuration.render(plan.config), 0o644),
        setup.File(folder / CIB, xml.to_bytes(plan.cib).decode(), 0o600),
        setup.File(folder / RAN, json.dumps(where(pacemaker.cib()), indent=2) + "\n", 0o600),
        setup.File(
            folder / STATE,
            json.dumps(
                {
                    **plan.carried.as_json(),
                    "changes": plan.changes,
                    "without_sbd": plan.without_sbd,
                    "watchdog_timeout": plan.watchdog_timeout,
                },
                indent=2,
            )
            + "\n",
            0o600,
        ),
        *([] if keys.exists() else [setup.File(keys, setup.new_keys(), 0o600)]),
    ]
    setup.write_all(files, force=True)
    remotes.write_certificates(folder, plan.cib, keys)


def check_ports(shell: Shell, folder: Path, node: str) -> None:
    """Raise ShellError if Vigil on this node would not reach the others."""
    _ran(folder)
    found = setup.joining(str(folder / "vigil.toml"), str(folder / "keys"), node, Path(CONFIG), None)
    closed_ports.check(shell, found.config)


def without_sbd(folder: Path) -> bool:
    """Restart Pacemaker on this node without SBD, if the watchdogs alone protect the nodes (`watchdog.is_alone`).
    Return whether that was needed.

    Raise ShellError while another node still runs SBD, which would reset that node when this one leaves.
    """
    state = _state(folder)
    if not state.get("without_sbd") or not pacemaker.is_running():
        return False
    if watchdog.is_running():
        if missing := watchdog.absent(pacemaker.cib()):
            raise ShellError(
                f"{_listed(missing)} is not online: SBD would reset the other nodes when this one leaves. "
                f"Start it first"
            )
        # With this option, Pacemaker does not run without SBD.
        if watchdog.timeout(pacemaker.cib()):
            pacemaker.set_watchdog_timeout("0")
        watchdog.set_enabled(on=False)
        pacemaker.stop_here()
        pacemaker.start_here()
        mark = ("attrd_updater", "--name", watchdog.FREE, "--update", "yes")
        failed = pacemaker.hand_over(RuntimeState(state["tickets"], state["attributes"]), [mark])
        if failed:
            raise ShellError("Pacemaker runs again, but does not take these commands:", tuple(failed))
        return True
    if nodes := watchdog.guarded(pacemaker.cib()):
        raise ShellError(
            f"SBD still guards {_listed(nodes)}, and would reset it when this node leaves: "
            f"run  crm takeover switch  there first"
        )
    return False


def _in_maintenance(cib: etree._Element) -> bool:
    return Reader(cib).option("maintenance-mode").is_true


def switch(shell: Shell, folder: Path, node: str) -> str:
    """Stop Pacemaker on this node, start Vigil, and put its commands in the place of Pacemaker's.

    If Vigil does not start, start Pacemaker again. Return the node's name.
    """
    _ran(folder)
    pills = sbd.is_used(xml.parse((folder / CIB).read_text(encoding="utf-8")))
    reason = service.why_not()
    if reason:
        raise ShellError(f"{reason}; a takeover works on nodes whose services systemd runs")
    if pacemaker.is_running() and not _in_maintenance(pacemaker.cib()):
        raise ShellError("the Pacemaker cluster is not in maintenance mode: begin with  crm takeover detach")

    def begin() -> None:
        pacemaker.stop_here()
        before = None
        try:
            if pills:
                sbd.take_over()
            before = service.register()
            bring_up(shell, CONFIG)
        except ShellError, KeyboardInterrupt:
            if before is not None:
                service.withdraw(before)
            if pills:
                sbd.give_back()
            _return_to_pacemaker(shell)
            raise

    made = setup.join(
        str(folder / "vigil.toml"), str(folder / "keys"), node, Path(CONFIG), None, force=True, then=begin
    )
    try:
        commands.take()
    except ShellError as error:  # The node runs, and its agents have their commands.
        why = "; ".join((error.message, *error.items))
        shell.warn(f"{commands.FOLDER} may still have Pacemaker's commands: {why}. Try again:  vigil takeover commands")
    return made.node.name


def attach(shell: Shell, folder: Path, target: Target) -> list[str]:
    """Load the configuration on one node after all nodes have switched, and check every resource.

    Return resources that are not where they ran, and actions that `plan` did not mention. If there are none,
    maintenance mode can end.
    """
    ran, state = _ran(folder), _state(folder)
    _wait_for_all(shell)
    if not _configured(shell, ran):
        load_xml(shell, (folder / CIB).read_text(encoding="utf-8"), str(folder / CIB), Mode.REPLACE)
    known = RuntimeState(state["tickets"], state["attributes"])
    runtime_state.hand_to_vigil(target, known)
    wait_idle(shell.live)
    cib = shell.session.query_cib()
    connections = remotes.names(cib)
    if connections:
        edit(target, remotes.connect)
        try:
            wait_idle(shell.live)
        finally:
            edit(target, remotes.disconnect)
        runtime_state.hand_to_vigil(target, known)
        wait_idle(shell.live)
        cib = shell.session.query_cib()
    found = where(cib)
    differences = [
        f"no member is connected to {name}: start vigil-remote there, then  crm resource cleanup {name}"
        for name in connections
        if ran.get(name) and not found.get(name)
    ]
    differences += [
        f"{name} ran on {_listed(nodes)}, and is found on {_listed(found.get(name, []))}"
        for name, nodes in ran.items()
        if found.get(name, []) != nodes and name not in connections
    ]
    new = [line for key, line in changes(cib).items() if key not in state["changes"]]
    return differences + [f"without maintenance Vigil would: {line}" for line in new]


def _listed(nodes: list[str]) -> str:
    return ", ".join(nodes) or "no node"


def _configured(shell: Shell, ran: dict[str, Any]) -> bool:
    """Return whether an earlier attempt has already loaded the configuration."""
    known = {element.get("id") for element in shell.session.query_cib().iterfind("configuration/resources//primitive")}
    return set(ran) <= known and bool(ran)


def _wait_for_all(shell: Shell) -> None:
    for _ in poll(JOIN_LIMIT_S, POLL_S):
        missing = [node.name for node in StatusAnswer.ask(shell.live).nodes if node.state != "online"]
        if not missing:
            return
    raise _not_joined(missing)


def _not_joined(missing: list[str]) -> ShellError:
    """Return the error about nodes that have not joined, with the cause that their ports show."""
    config, text = configuration.load(CONFIG), f"{', '.join(missing)} has not joined"
    trials = firewall.try_nodes(config, missing)
    if lines := firewall.advice(config, trials):
        return ShellError(text, tuple(lines))
    if any(each.tcp is Answer.FREE for each in trials):
        return ShellError(f"{text}: run  crm takeover switch  there first")
    text += ", although Vigil runs there; a firewall is the usual cause (crm cluster doctor)"
    return ShellError(text, tuple(firewall.commands(ports.between_nodes(config))))


def back(shell: Shell, folder: Path) -> list[str]:
    """Stop Vigil on this node and start Pacemaker, without touching the resources.

    Return the commands that the operator has to run.
    """
    state = _state(folder, missing={"tickets": {}, "attributes": {}})
    known = RuntimeState(state["tickets"], state["attributes"])
    runs = service.is_known() and service.may_run(service.NAME)
    if runs and not service.is_active():  # It would start beside Pacemaker, also after it has been disabled.
        raise ShellError("vigild is starting; wait for it, or end it:  systemctl stop vigild")
    if not all(map(commands.original, ("pacemakerd", "cibadmin"))):
        raise ShellError("Pacemaker is not installed here; first:  apt-get install pacemaker pacemaker-cli-utils")
    if runs:
        cib = shell.session.query_cib()
        if not _in_maintenance(cib) and cib.find("configuration/resources/*") is not None:
            raise ShellError("first, once:  crm maintenance on     (else this node's services would be stopped)")
        if cib.find("configuration/resources/*") is not None:
            known = runtime_state.of(cib)
            _remember(folder, state, known)
        pills = sbd.is_used(cib)
        if _has_watchdog():
            # All nodes stop together, because the watchdog resets a node that loses quorum.
            processes = running_processes(shell.run_dir)
            shell.live.call("shutdown", everywhere=True)
            await_end(processes)
        else:
            service.stop()
        if pills:
            sbd.give_back()
    if service.is_known():
        service.disable()
    if state.get("without_sbd"):
        watchdog.set_enabled(on=True)
    _return_to_pacemaker(shell)
    failed = pacemaker.hand_over(known)
    if state.get("watchdog_timeout"):
        failed.append(pacemaker.watchdog_timeout_command(str(state["watchdog_timeout"])))
    return failed


def _return_to_pacemaker(shell: Shell) -> None:
    # DRBD's handlers have this folder first in their PATH, and must find Pacemaker's commands again.
    shutil.rmtree(Path(socket_path(shell.run_dir)).with_name(COMMANDS_FOLDER), ignore_errors=True)
    pacemaker.start_here()


def _has_watchdog() -> bool:
    """Return whether a watchdog may reset the nodes of this cluster."""
    try:
        return bool(configuration.load(CONFIG).watchdog.device)
    except configuration.ConfigError:
        return True  # it has changed since the daemon read it


def _remember(folder: Path, state: dict[str, Any], known: RuntimeState) -> None:
    """Store Vigil's tickets and attributes, in case this step is repeated."""
    if folder.is_dir():
        setup.write_all(
            [
                setup.File(
                    folder / STATE, json.dumps({"changes": {}, **state, **known.as_json()}, indent=2) + "\n", 0o600
                )
            ],
            force=True,
        )


def _state(folder: Path, missing: dict[str, Any] | None = None) -> dict[str, Any]:
    """Return the tickets and attributes that `detach` has stored in the folder.

    If its file cannot be read, return `missing`, or else empty ones. Earlier versions did not write this file.
    """
    try:
        return dict(json.loads((folder / STATE).read_text(encoding="utf-8")))
    except OSError, ValueError:
        return missing or {"tickets": {}, "attributes": {}, "changes": {}}


def _ran(folder: Path) -> dict[str, list[str]]:
    try:
        return dict(json.loads((folder / RAN).read_text(encoding="utf-8")))
    except OSError, ValueError:
        raise ShellError(
            f"{folder} is not what  crm takeover detach  has written; copy that folder to this node"
        ) from None
