"""Implement `crm node`: put nodes on standby or into maintenance, fence them, and edit their attributes."""

import sys
from collections.abc import Callable, Iterable
from functools import partial
from typing import Annotated

import typer
from lxml import etree

from agents.common import secrecy
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.commands import nodes as commands
from crm.admin.commands.costs import EVERYTHING, UNNAMED
from crm.admin.commands.values import DeleteNodeValue, SetNodeValue
from crm.admin.editing.grammar.words import attribute as pair_text
from crm.admin.verbs import attributes
from crm.admin.verbs import nodes as verbs
from crm.api.node_names import spelled
from crm.api.status_answer import StatusAnswer
from crm.cib import connections, xml
from crm.cib.nvpairs import PARAMETERS
from crm.cib.settings import Reader
from crm.forecast.review.apply import apply
from crm.health.status.model import MAKE_SURE, NodeStatus
from crm.shell import named_risks
from crm.shell.changes import carry_out, change, grave
from crm.shell.commandline.level import make_level
from crm.shell.session import ShellError
from crm.shell.shell import Shell, shell_of
from crm.shell.value_commands import Values, as_queried, run_attribute
lazy from crm.forecast.review.command import review
lazy from crm.shell import run_workflow
lazy from crm.shell.status import show as status
lazy from crm.workflows.protect import preparing

app = make_level("node", "Nodes: standby, maintenance, fencing, attributes.")

SomeNode = Annotated[str | None, typer.Argument(metavar="[NODE]", help="The node's name. Default: this node.")]
Node = Annotated[str, typer.Argument(help="The name of a node.")]
Wait = Annotated[bool, typer.Option("--wait", "-w", help="Wait until the cluster has carried out the change.")]
Force = Annotated[bool, typer.Option("--force", "-F", help="Do not ask.")]
SomeNodes = Annotated[list[str] | None, typer.Argument(metavar="[NODE]...", help="Names of nodes. Default: this node.")]
NodesAndLifetime = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="[NODE]... [forever|reboot]",
        help="Names of nodes. Default: this node. reboot: until the node restarts.",
    ),
]
All = Annotated[bool, typer.Option("--all", help="Every node.")]


def _name(shell: Shell, node: str | None) -> str:
    """Return the name of the given node, or of this one. Raise ShellError if there is no such node."""
    return verbs.name_of(shell.live if node is None else shell.session.target, node)


def _meant(shell: Shell, words: list[str] | None, everyone: bool) -> tuple[list[str], str]:
    """Return the nodes that the words name, and the lifetime that may follow them. Without names: this node.

    `everyone`: return all nodes.
    """
    names = list(dict.fromkeys(words or ()))
    lifetime = names.pop() if names and names[-1] in verbs.LIFETIMES else "forever"
    if everyone:
        return [
            each.get("uname", "") for each in shell.session.query_cib().iterfind("configuration/nodes/node")
        ], lifetime
    return [_name(shell, each) for each in names] or [_name(shell, None)], lifetime


def _are(names: list[str]) -> str:
    return f"{', '.join(names)} {'is' if len(names) == 1 else 'are'}"


@app.command()
def standby(context: typer.Context, nodes: NodesAndLifetime = None, everyone: All = False, wait: Wait = False) -> None:
    """Move all resources off nodes, and run nothing there."""
    shell = shell_of(context)
    names, lifetime = _meant(shell, nodes, everyone)
    carry_out(shell, commands.Standby(tuple(names), lifetime), wait=wait)
    shell.say(f"{_are(names)} on standby{' until it restarts' if lifetime == 'reboot' else ''}")


@app.command()
def prepare(context: typer.Context, node: Node) -> None:
    """Give a new or replaced node the packages, accounts, programs and settings of its services.

    They come from the nodes that run the services. Nothing is started. Repeat it after an interruption.
    """
    run_workflow.carry_out(run_workflow.Dialog(shell_of(context)), partial(preparing.plan_node, node=node))


@app.command()
def online(context: typer.Context, nodes: SomeNodes = None, everyone: All = False, wait: Wait = False) -> None:
    """End the standby of nodes."""
    shell = shell_of(context)
    names, _ = _meant(shell, nodes, everyone)
    carry_out(shell, commands.Online(tuple(names)), wait=wait)
    shell.say(f"{', '.join(names)} may run resources")


@app.command()
def maintenance(context: typer.Context, nodes: NodesAndLifetime = None, everyone: All = False) -> None:
    """Leave all resources on nodes as they are: no start, stop or monitor."""
    shell = shell_of(context)
    names, lifetime = _meant(shell, nodes, everyone)
    carry_out(shell, commands.Maintain(tuple(names), lifetime))
    shell.say(f"{_are(names)} in maintenance")


@app.command()
def ready(context: typer.Context, nodes: SomeNodes = None, everyone: All = False, wait: Wait = False) -> None:
    """End the maintenance of nodes."""
    shell = shell_of(context)
    names, _ = _meant(shell, nodes, everyone)
    carry_out(shell, commands.Ready(tuple(names)), wait=wait)
    shell.say(f"{_are(names)} managed by the cluster again")


@app.command()
def fence(
    context: typer.Context,
    node: Node,
    action: Annotated[str, typer.Argument(metavar="[reboot|off|on]")] = "reboot",
    force: Force = False,
) -> None:
    """Fence a node with its fencing device (reboot, off or on), and wait for the confirmation."""
    shell = shell_of(context)
    if action not in ("reboot", "off", "on"):
        raise ShellError(f"{action!r} is no fencing action; expected reboot, off or on")
    name = _name(shell, node)
    command = commands.Fence(name, action)
    found = review(command, shell.live)
    codes, lost = named_risks.require(shell, found.risks(), force=force, asks=True), grave(found)
    if not shell.sure(f"Fence {name} ({action})? What runs there dies. {lost}".rstrip(), force, cost=lost):
        return
    apply(command, shell.live, codes | UNNAMED)
    shell.say(f"{name}: {action} confirmed")


@app.command()
def clearstate(
    context: typer.Context,
    node: Node,
    force: Force = False,
) -> None:
    """Confirm that a lost node is off, after you have checked it yourself. Its resources then start elsewhere."""
    shell = shell_of(context)
    name = _name(shell, node)
    session = shell.live
    if not shell.sure(f"Is {name} certainly off? {MAKE_SURE} If it still runs, data will be damaged.", force):
        return
    apply(commands.ConfirmOff(name), session, EVERYTHING)
    shell.say(f"{name} is taken to be off; what it ran may start elsewhere now")


app.command("confirm-fenced", hidden=True)(clearstate)


@app.command("list")
def list_nodes(
    context: typer.Context,
    for_pcs: Annotated[
        bool, typer.Option("--for-pcs", help="Print a corosync.conf, in which pcs looks for nodes.")
    ] = False,
) -> None:
    """List the nodes and their states."""
    from crm.shell.status import show

    shell = shell_of(context)
    if for_pcs:
        print(verbs.for_pcs(shell.session.query_cib()), end="")
        return
    for node in show.get(shell.session).nodes:
        words = [node.state, *(["DC"] if node.dc else []), *node.notes]
        shell.say(f"{node.name}: {', '.join(words)}")


@app.command()
def show(context: typer.Context, node: Annotated[str | None, typer.Argument(metavar="[NODE]")] = None) -> None:
    """Show nodes with their attributes."""
    shell = shell_of(context)
    current = status.get(shell.session)
    cib = shell.session.query_cib()
    names = [each.name for each in current.nodes]
    node = node and spelled(node, names)
    if node is not None and node not in names:
        raise ShellError(f"there is no node {node!r}; there are {', '.join(names) or 'none'}")
    if not sys.stdout.isatty():
        shell.say("\n".join(_in_crmsh_words(cib, current.nodes, node)))
        return
    for each in current.nodes:
        if node not in (None, each.name):
            continue
        shell.say(f"{each.name} (id {each.id}): {', '.join([each.state, *(['DC'] if each.dc else []), *each.notes])}")
        for title, path in (
            ("", f"nodes/node[@uname='{each.name}']/instance_attributes/nvpair"),
            (
                " (until it restarts)",
                f"../status/node_state[@uname='{each.name}']/transient_attributes/instance_attributes/nvpair",
            ),
            (" (capacity)", f"nodes/node[@uname='{each.name}']/utilization/nvpair"),
        ):
            configuration = xml.section(cib, xml.CONFIGURATION)
            root = configuration if not path.startswith("../") else cib
            for pair in () if root is None else root.iterfind(path.removeprefix("../")):
                name = pair.get("name", "")
                shell.say(f"  {name}={secrecy.shown(name, pair.get('value', ''))}{title}")


def _in_crmsh_words(cib: etree._Element, nodes: Iterable[NodeStatus], wanted: str | None) -> list[str]:
    """Return the lines in the format that scripts expect from crmsh: `n1(1): member`, and the attributes below it."""
    lines: list[str] = []
    elements = {each.get("uname"): each for each in cib.iterfind("configuration/nodes/node")}
    remote = connections.remote_nodes(cib)
    for node in nodes:
        if wanted not in (None, node.name):
            continue
        element = elements.get(node.name)
        kind = "member" if element is None else element.get("type") or "member"
        kind = "remote" if node.name in remote else kind
        lines.append(f"{node.name}({node.id}): {kind}{'' if node.state != 'offline' else '(offline)'}")
        values = () if element is None else Reader(cib).all_own(element, PARAMETERS).items()
        shown = " ".join(pair_text(name, secrecy.shown(name, value)) for name, value in values)
        lines += [f"\t{shown}"] if shown else []
    return lines


@app.command()
def server(
    context: typer.Context, nodes: Annotated[list[str] | None, typer.Argument(metavar="[NODE]...")] = None
) -> None:
    """Print a node's address: for a remote node that of its resource, else the node's name."""
    shell = shell_of(context)
    cib = shell.session.query_cib()
    known = [each.get("uname", "") for each in cib.iterfind("configuration/nodes/node")]
    known += [name for name in connections.remote_nodes(cib) if name not in known]
    for name in (spelled(each, known) for each in nodes or known):
        if name not in known:
            raise ShellError(f"there is no node {name!r}; there are {', '.join(known) or 'none'}")
        shell.say(connections.address(cib, name))


def _attribute_command(kind: str, what: str) -> Callable[..., None]:
    def command(
        context: typer.Context,
        node: Node,
        action: Annotated[str, typer.Argument(metavar="set|show|delete")],
        name: Annotated[str | None, typer.Argument(metavar="[NAME]")] = None,
        value: Annotated[str | None, typer.Argument(metavar="[VALUE]")] = None,
    ) -> None:
        place = attributes.utilization if kind == "utilization" else attributes.permanent
        held = Values(
            node,
            lambda target: attributes.every(target, place(verbs.name_of(target, node), "")),
            partial(SetNodeValue, node, kind),
            partial(DeleteNodeValue, node, kind),
            scope="nodes",
        )
        run_attribute(shell_of(context), held, action, name, value)

    command.__doc__ = f"Set, show or delete {what} of a node."
    return command


app.command("attribute")(_attribute_command("attribute", "permanent attributes"))
app.command("utilization")(_attribute_command("utilization", "the capacity"))


@app.command("status-attr")
def status_attribute(
    context: typer.Context,
    node: Node,
    action: Annotated[str, typer.Argument(metavar="set|show|delete")],
    name: Annotated[str, typer.Argument(metavar="NAME")],
    value: Annotated[str | None, typer.Argument(metavar="[VALUE]")] = None,
) -> None:
    """Set, show or delete a node attribute that ends with the node's restart."""
    shell = shell_of(context)
    place = attributes.transient(_name(shell, node), name)
    if action == "show":
        found = attributes.get(shell.session.target, place)
        if found is None:
            raise ShellError(f"{node} has no {name!r}")
        shell.say(as_queried("status", name, found))
    elif action == "set" and value is not None:
        carry_out(shell, SetNodeValue(node, "status-attr", name, value))
        shell.say(f"{node}: {name}={value}")
    elif action == "delete":
        carry_out(shell, DeleteNodeValue(node, "status-attr", name))
        shell.say(f"{node}: {name} deleted")
    else:
        raise ShellError("expected set NAME VALUE, show NAME or delete NAME")


@app.command()
def delete(
    context: typer.Context,
    node: Node,
    force: Force = False,
) -> None:
    """Remove a node that will not come back: its attributes, its history, and the constraints that name it."""
    shell = shell_of(context)
    name = _name(shell, node)
    refuse_if_there(shell, name)
    if not shell.sure(f"Remove the node {name} from the configuration?", force):
        return

    gone = change(
        shell, lambda configuration: verbs.remove(configuration.target, name, constraints=True, checked=True)
    ).constraints
    try:
        shell.session.apply("delete", xpath=f"//status/node_state[@uname='{name}']")
    except ApiError as error:
        # A node that was never online has no history.
        if error.code != errors.NOT_FOUND:
            raise
    shell.say(f"removed the node {name}{'; with it went ' + ', '.join(gone) if gone else ''}")


def refuse_if_there(shell: Shell, name: str) -> None:
    """Raise ShellError or VerbError if a node is a member, or may still run services."""
    if not shell.session.live:
        return
    nodes = StatusAnswer.ask(shell.session).nodes
    if any(each.name == name and each.member for each in nodes):
        raise ShellError(f"{name} is in the cluster; stop it first: crm cluster stop, on {name}")
    if any(each.name == name and each.state == "unclean" for each in nodes):
        # Without the node's state, its resources would start elsewhere although they may still run there.
        raise ShellError(
            f"{name} is lost and not known to be off; fence it (crm node fence {name} off), or, "
            f"when you have switched it off yourself: "
            f"crm node clearstate {name}"
        )
    verbs.check_left_nothing(shell.session.query_cib(), name)
