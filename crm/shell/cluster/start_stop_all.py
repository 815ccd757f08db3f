"""Implement `crm cluster stop --all` and `start --all`, which stop and start the whole cluster.

All services stop in their order while all nodes are members. Then the nodes leave together, so no node is lost or
fenced. The services stay stopped (`stop-all-resources`) until `start --all` finds all nodes online again.
"""

from typing import Final

from agents.common.process.waiting import poll
from crm.admin.verbs import attributes
from crm.api.status_answer import StatusAnswer
from crm.shell.cluster import daemons, service
from crm.shell.cluster.interruptions import advising
from crm.shell.cluster.level import program
from crm.shell.session import ShellError
from crm.shell.shell import Shell, wait_idle
lazy from crm.admin.commands.cluster import StartAll
lazy from crm.admin.commands.command import ANYBODY
lazy from crm.admin.commands.nodes import Leave
lazy from crm.admin.verbs import resources, unmanaged
lazy from crm.forecast.review import outcome
lazy from crm.forecast.review.command import review
lazy from crm.health.status.headline import stopped_service
lazy from crm.shell import changes
lazy from crm.shell.cluster import all_nodes
lazy from crm.shell.status import show

OPTION: Final = "stop-all-resources"
LIMIT_S: Final = 1800.0
TOGETHER_S: Final = 300.0
POLL_S: Final = 0.5


def stop(shell: Shell, *, force: bool) -> None:
    """Stop all services, then the daemons of all nodes.

    Raise ShellError if a service does not stop; then all nodes stay.
    """
    session = shell.live
    about = StatusAnswer.ask(session)
    members = about.members
    everybody = Leave(tuple(each.name for each in about.nodes))
    staying = changes.left_on_node(review(everybody, session))
    question = f"Stop all {'other ' if staying else ''}services, and the cluster on {', '.join(members)}?"
    if not shell.sure(f"{staying} {question}".lstrip(), force, cost=staying):
        return
    with advising(shell, f"to start the services again:  {program()} configure property {OPTION}=false"):
        attributes.put(session.target, attributes.option(OPTION), "true")
        shell.warn("stopping all services...")
        wait_idle(session, int(LIMIT_S * 1000))
        if active := _active(shell):
            raise ShellError(f"still running: {', '.join(active)}; no node was stopped. crm why says what holds them")
    with advising(shell, f"the nodes go on leaving; to start them again:  {program()} cluster start --all"):
        processes = daemons.running_processes(shell.run_dir)
        session.call("shutdown", everywhere=True)
        daemons.end_without_vigild(shell.run_dir)
        daemons.await_end(processes)
    shell.say(f"the cluster is stopped on {', '.join(members)}; to start it again:  {program()} cluster start --all")


def _active(shell: Shell) -> list[str]:
    """Return the resources that still run, except unmanaged ones."""
    running = (
        (node, leaf) for node in resources.state_of(shell.session.target).nodes for leaf in unmanaged.services_on(node)
    )
    return sorted(
        {
            leaf.config_id
            for node, leaf in running
            if (leaf.blocked and leaf.failed) or (leaf.managed and not node.maintenance)
        }
    )


def start(shell: Shell, config: str) -> None:
    """Start the daemons of all nodes (the others by ssh). Start the services when all nodes are online."""
    others = all_nodes.hosts(config, (), with_this=False)
    if not daemons.await_answer(shell.live, daemons.running_processes(daemons.run_dir_of(shell, config))):
        daemons.bring_up(shell, config)
    failed = all_nodes.failures(others, f"systemctl start {service.NAME} || {program()} cluster start")
    for node, said in failed.items():
        shell.warn(f"{node} could not be started from here: {said}")
    wanted = {host.node for host in others}
    for _ in poll(TOGETHER_S, POLL_S):
        if not (missing := wanted - _online(shell)):
            break
    else:
        raise ShellError(
            f"not here after {TOGETHER_S:.0f} s: {', '.join(sorted(missing))}. The services wait; "
            f"to start them without these nodes: "
            f"{program()} configure property {OPTION}=false"
        )
    change = review(StartAll(), shell.live.target)
    StartAll().run(shell.live.target, ANYBODY)
    wait_idle(shell.live, int(LIMIT_S * 1000))
    try:
        outcome.confirm(shell.live.target, change, shell.warn)
    except outcome.Missed as missed:
        raise ShellError(f"all nodes are online, but {missed.message}") from None
    if down := stopped_service(show.get(shell.session)):  # It waits for a ticket, or for the end of a maintenance.
        shell.say(f"all nodes are online. {down.cause}\n{down.remedy}")
    else:
        shell.say("all nodes are online, and the services run")


def _online(shell: Shell) -> set[str]:
    return StatusAnswer.ask(shell.live).online
