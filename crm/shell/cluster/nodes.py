"""Implement `crm cluster add`, `remove` and `rename`: change the nodes of a running cluster."""

from typing import Annotated, Any, Final

import typer

from crm.admin.verbs.nodes import check_left_nothing
from crm.api.status_answer import StatusAnswer
from crm.cib import connections
from crm.shell.cluster.interruptions import advising
from crm.shell.cluster.level import app, program
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm.admin.commands import risks
lazy from crm.admin.commands.nodes import Leave
lazy from crm.admin.verbs import renaming
lazy from crm.admin.verbs.documents import DocumentTarget
lazy from crm.config.check import NODE_NAME
lazy from crm.forecast.review.command import review
lazy from crm.shell import changes, named_risks
lazy from crm.shell.commands import node as nodes
lazy from crm.workflows.protect.data import renaming as volumes

MOVES: Final = "What runs there moves to other nodes."
Force = Annotated[bool, typer.Option("--force", "-F", help="Do not ask before the node's services move.")]
Absent = Annotated[
    list[str] | None,
    typer.Option(
        "--absent",
        metavar="NODE",
        help="A node that is off. Invite it again before its daemons start. Can be repeated.",
    ),
]


@app.command()
def add(
    context: typer.Context,
    node: Annotated[str, typer.Argument(help="The new node's name.")],
    address: Annotated[
        list[str], typer.Option("--address", help="The node's address. Repeat it for each link, in their order.")
    ],
    node_id: Annotated[int, typer.Option("--id", help="1 to 255. Default: the lowest free number.")] = 0,
    votes: Annotated[int, typer.Option("--votes", help="The node's votes.")] = 1,
    force: Annotated[bool, typer.Option("--force", "-F", help="Add the node even if some nodes are absent.")] = False,
) -> None:
    """Add a node to the running cluster, in every member's vigil.toml and in the votes.

    Then let the new machine join.
    """
    shell = shell_of(context)
    add_node(shell, node, address, node_id=node_id, votes=votes, force=force or shell.force)
    shell.say(f"let it join:  {program()} cluster invite {node}")


def add_node(
    shell: Shell, node: str, addresses: list[str], *, node_id: int = 0, votes: int = 1, force: bool = False
) -> None:
    """Add a node to the running cluster, and print the nodes."""
    _check_new_name(shell, node)
    if node in configured(shell):
        raise ShellError(f"there is a node {node} already")
    options = " ".join(f"--address {address}" for address in addresses)
    with advising(shell, f"to complete it:  {program()} cluster add {node} {options}"):
        answer = _change_nodes(
            shell, operation="add", name=node, addresses=addresses, id=node_id, votes=votes, force=force
        )
    shell.say(
        f"the nodes are now {_named(answer)}; expected votes {(answer.get('quorum') or {}).get('expected_votes')}"
    )


@app.command("delete", hidden=True)  # crmsh has this second name for it.
@app.command()
def remove(
    context: typer.Context,
    node: Annotated[str, typer.Argument(help="The node to remove.")],
    absent: Absent = None,
    force: Force = False,
) -> None:
    """Remove a node from the running cluster. Its resources move, it leaves the cluster, and the others forget it."""
    shell = shell_of(context)
    _check_known(shell, node)
    _check_other(shell, node, "remove")
    _check_absent(shell, node, absent)
    _check_change(shell, operation="remove", name=node, force=bool(absent))
    check_left_nothing(shell.session.query_cib(), node)
    lost, named = _cost(shell, node, force=force)
    leaves = (lost or MOVES) if _is_member(shell, node) else ""
    if not shell.sure(f"Remove {node} from the cluster? {leaves}".rstrip(), force, cost=lost):
        return
    risks.record(shell.live, named)
    with advising(shell, f"to complete it:  {program()} cluster remove {node}{_options(absent)}"):
        answer = _change_nodes(shell, operation="remove", name=node, force=bool(absent))
    shell.say(
        f"the nodes are now {_named(answer)}; expected votes {(answer.get('quorum') or {}).get('expected_votes')}"
    )
    _say_absent(shell, absent)
    if node not in configured(shell):
        return  # It was never a member.
    with advising(shell, f"to remove its entry, too:  {program()} node delete {node}"):
        nodes.delete(context, node, force=True)  # The question was asked above.


@app.command()
def rename(
    context: typer.Context,
    node: Annotated[str, typer.Argument(help="The old name.")],
    name: Annotated[str, typer.Argument(help="The new name.")],
    absent: Absent = None,
    force: Force = False,
) -> None:
    """Rename a node. Its resources move, it leaves the cluster, and it starts again with its new name."""
    shell = shell_of(context)
    _check_known(shell, node)
    _check_new_name(shell, name)
    if node == name or {node, name} <= configured(shell):
        raise ShellError(f"there is a node {name} already")
    _check_other(shell, node, "rename")
    _check_absent(shell, node, absent)
    if obstacles := list(volumes.list_obstacles(shell.live, shell.session.query_cib(), node, name)):
        raise ShellError("\n".join(obstacles))
    _check_change(shell, operation="rename", name=node, new_name=name, force=bool(absent))
    lost, named = _cost(shell, node, force=force)
    leaves = f" It leaves the cluster for that. {lost or MOVES}" if _is_member(shell, node) else ""
    if volumes.list_volumes(shell.session.query_cib(), node):
        shell.say(f"{node} has a volume. So at its next start it gets the host name {name}, also in its /etc/hosts")
    if not shell.sure(f"Rename {node}?{leaves}", force, cost=lost):
        return
    risks.record(shell.live, named)
    able = {each["id"]: each["check"] for each in shell.live.call_patiently("fencing.devices", target=node)["devices"]}
    with advising(shell, f"to complete it:  {program()} cluster rename {node} {name}{_options(absent)}"):
        answer = _change_nodes(shell, operation="rename", name=node, new_name=name, force=bool(absent))
        if any(each.get("uname") == node for each in shell.session.query_cib().iterfind("configuration/nodes/node")):
            volumes.tell_peers(shell.live, shell.session.query_cib(), node, name)
            changes.change(shell, lambda configuration: renaming.rename(configuration.target, node, name, able))
            for state in shell.session.query_cib().iterfind("status/node_state"):
                if state.get("uname") == node:
                    renamed = f'<node_state id="{state.get("id")}" uname="{name}"/>'
                    shell.session.apply("modify", xml=renamed, scope="status")
            for text in renaming.left_over(shell.session.query_cib(), node):
                shell.warn(f"{text} still says {node}: change it if it means this node")
    shell.say(f"the nodes are now {_named(answer)}")
    _say_absent(shell, absent)
    if renaming.has_pills(shell.session.query_cib()):
        shell.say(f"no poison pill reaches {name} until you type there:  systemctl restart vigil-sbd")
    if answer.get("left"):
        shell.say("it has left; its own vigil.toml has the new name. Start it again, there:  crm cluster start")
    elif not _is_member(shell, name):
        shell.say(f"start it again, there:  {program()} cluster start")
        shell.say(f"if its own vigil.toml has the old name, first:  {program()} cluster invite {name}")


def _cost(shell: Shell, node: str, *, force: bool) -> tuple[str, tuple[risks.Risk, ...]]:
    """Return what the cluster loses while a member is away, and the risks that the user has accepted."""
    if not _is_member(shell, node):
        return "", ()
    # The votes change with the list of nodes, so the daemon judges the quorum.
    found = review(Leave((node,)), DocumentTarget(shell.session.query_cib()))
    named_risks.require(shell, found.risks(), force=force, asks=True)
    return f"{changes.grave(found)} {changes.left_on_node(found)}".strip(), found.risks()


def _is_member(shell: Shell, node: str) -> bool:
    return any(each.name == node and each.member for each in StatusAnswer.ask(shell.live).nodes)


def _check_absent(shell: Shell, node: str, named: list[str] | None) -> None:
    """Raise ShellError if there is an absent node that is not `named`.

    Its vigil.toml would keep the old list of nodes.
    """
    nodes = StatusAnswer.ask(shell.live).nodes
    remote = connections.remote_nodes(shell.session.query_cib())
    absent = [each.name for each in nodes if not each.member and each.name not in {node, *remote}]
    missing = [name for name in absent if name not in (named or ())]
    if missing:
        raise ShellError(
            f"not here: {', '.join(missing)}; they would come back with the old list of nodes. Start them first, "
            f"or remove them. "
            f"Or go on without them: add{_options(absent)}"
        )


def _options(absent: list[str] | None) -> str:
    """Return the options for absent nodes, each with a space before it."""
    return "".join(f" --absent {name}" for name in absent or ())


def _say_absent(shell: Shell, absent: list[str] | None) -> None:
    """Say how the absent nodes get the new list of nodes."""
    for name in absent or ():
        shell.say(f"{name} has the old list of nodes. Before its daemons start, give it the new one:")
        shell.say(f"    {program()} cluster invite {name}")


def _check_new_name(shell: Shell, name: str) -> None:
    """Raise ShellError if no node can have this name. Commands check this before they ask for a confirmation."""
    if not NODE_NAME.fullmatch(name):
        raise ShellError(f"{name!r} cannot be the name of a node; expected letters, digits, '-', '_' and '.', up to 64")
    if name in connections.remote_nodes(shell.session.query_cib()):
        raise ShellError(f"there is a remote node {name} already")


def _check_other(shell: Shell, node: str, operation: str) -> None:
    """Raise ShellError if the command runs on this node. The node would leave before the command has ended."""
    if node == StatusAnswer.ask(shell.live).node:
        raise ShellError(f"{node} is this node: ask another one to {operation} it")


def configured(shell: Shell) -> set[str]:
    """Return the nodes that the CIB lists. The CIB is changed last, so an interrupted command can be repeated."""
    return {each.get("uname", "") for each in shell.session.query_cib().iterfind("configuration/nodes/node")}


def _check_known(shell: Shell, node: str) -> None:
    known = configured(shell) | {str(each["name"]) for each in shell.live.call("membership")["nodes"]}
    if node not in known:
        raise ShellError(f"there is no node {node}; there are {', '.join(sorted(known))}")


def _check_change(shell: Shell, **parameters: Any) -> None:
    """Raise ApiError if the cluster would refuse this change.

    Commands check this before they ask for a confirmation.
    """
    _change_nodes(shell, only_check=True, **parameters)


def _change_nodes(shell: Shell, **parameters: Any) -> dict[str, Any]:
    answer: dict[str, Any] = shell.live.call_patiently("nodes.change", **parameters)
    return answer


def _named(answer: dict[str, Any]) -> str:
    return ", ".join(str(each.get("name")) for each in answer.get("nodes", []))
