"""Implement `crm fencing`: set up, check and test fencing, and show what was fenced."""

import time
from dataclasses import asdict
from typing import Annotated, Final, cast

import typer

from crm.admin.verbs import nodes
from crm.admin.verbs.documents import FileTarget
from crm.admin.verbs.fence import fencing as verbs
from crm.admin.verbs.fence.fencing import NodeReview, Review
from crm.admin.verbs.target import Target
from crm.api.client import Client
from crm.api.status_answer import FenceRequest
from crm.health.status.fence_notices import on_due_in_words
from crm.shell import for_programs, textfile
from crm.shell.commandline.level import make_level
from crm.shell.for_programs import AsJson
from crm.shell.session import FileSession, ShellError
from crm.shell.shell import Shell, shell_of
lazy from crm.admin.commands import risks
lazy from crm.admin.commands.nodes import Fence
lazy from crm.forecast.review.command import review
lazy from crm.shell import changes, fencing_setup, named_risks, run_workflow
lazy from crm.workflows.fencing import ways

app = make_level("fencing", "Set up, check and test fencing, and show its history.")

COLOURS: Final = {"error": "bold red", "warning": "yellow", "ok": "green"}


@app.command()
def setup(
    context: typer.Context,
    way: Annotated[
        str,
        typer.Argument(
            metavar="[WAY]", help="plug, watchdog, ipmi, redfish, libvirt, proxmox, vmware, disk, hetzner or aws."
        ),
    ] = "",
    places: Annotated[
        list[str] | None,
        typer.Argument(metavar="[NODE=DEVICE]...", help="ADDRESS[:PORT][/OUTLET], HOST/GUEST, or a watchdog's path."),
    ] = None,
    user: Annotated[str, typer.Option("--user", help="The user on the devices.")] = "",
    password: Annotated[str, typer.Option("--password", help="Its password. Other users can see it in ps.")] = "",
    password_file: Annotated[str, typer.Option("--password-file", help="A file with the password or token.")] = "",
    option: Annotated[list[str] | None, typer.Option("--option", help="NAME=VALUE: a parameter of the agent.")] = None,
    arbiter: Annotated[str, typer.Option("--arbiter", help="HOST[:PORT] of the arbiter, as the third vote.")] = "",
    certificate: Annotated[str, typer.Option("--certificate", help="The file that vigil-arbiter add made.")] = "",
    disk: Annotated[str, typer.Option("--disk", help="An empty shared disk, for the third vote or for pills.")] = "",
    timeout_s: Annotated[int, typer.Option("--timeout", help="Seconds after which a watchdog resets its node.")] = 0,
    deadtime_s: Annotated[int, typer.Option("--deadtime", help="For rented servers: the deadtime in seconds.")] = 0,
    test: Annotated[
        bool | None, typer.Option("--test/--no-test", help="Restart each node once, this one last. Default: ask.")
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Find a way to fence these machines, configure it on all nodes, and test it.

    Without WAY, it shows what can work here, and asks. For example:  crm fencing setup plug n1=10.0.0.11 n2=10.0.0.12
    """
    shell = shell_of(context)
    with for_programs.only_json(as_json):
        chosen = ways.named(way) if way else fencing_setup.choose(shell)
        request = ways.Request(
            way=chosen,
            places=ways.pairs(places or (), "NODE=DEVICE"),
            user=user,
            password=password or textfile.secret(password_file, first_line=not chosen.is_rented).rstrip("\n"),
            options=ways.pairs(option or (), "NAME=VALUE"),
            arbiter=arbiter,
            certificate=textfile.secret(certificate),
            disk=disk,
            timeout_s=timeout_s,
            deadtime_s=deadtime_s,
        )
        dialog = fencing_setup.Dialog(shell, fencing_setup.completed(shell, request), test)
    run_workflow.carry_out(dialog, dialog.plan, as_json=as_json)


@app.command()
def check(context: typer.Context, as_json: AsJson = False) -> None:
    """Show how each node would be fenced, how long that may take, and what is wrong.

    Exit code 1: a node cannot be fenced.
    """
    shell = shell_of(context)
    session = shell.session
    found = verbs.check(FileTarget(str(session.path)) if isinstance(session, FileSession) else _live(shell))
    if as_json:
        # The devices are left out, because their parameters have passwords.
        reviewed = [{**asdict(node), "longest_ms": node.longest_ms if node.ways else None} for node in found.nodes]
        for_programs.answer(good=found.good, nodes=reviewed, findings=[asdict(each) for each in found.findings])
    else:
        for node in found.nodes:
            _say_node(shell, node)
        _say_findings(shell, found)
    if not found.good:
        raise typer.Exit(1)


def _live(shell: Shell) -> Target:
    return cast("Target", shell.live)


def _say_node(shell: Shell, node: NodeReview) -> None:
    shell.say(f"{node.name}: {'; else '.join(node.ways) or 'no device can fence it'}")
    if not node.ways:
        return
    for way in node.means:
        if way.tested_from:
            shell.say(f"    {'tested':>8}  {', '.join(way.devices)} from {', '.join(way.tested_from)}")
    for span in node.spans:
        if span.longest_ms is not None:
            shell.say(f"    {_seconds(span.longest_ms):>8}  {span.what}")
    if all(way.wait_ms is not None for way in node.means):
        worst = ", if every device hangs" if node.means[0].devices else ""
        shell.say(f"    {_seconds(node.longest_ms):>8}  at the longest{worst}; then its resources start elsewhere")


def _say_findings(shell: Shell, found: Review) -> None:
    shell.say("")
    for finding in found.findings:
        shell.say(f"{finding.severity}: {finding.text}", COLOURS)
    if not found.findings:
        shell.say("ok: the checks have found no problem; crm fencing test NODE shows whether it works", COLOURS)


@app.command()
def test(
    context: typer.Context,
    node: Annotated[str, typer.Argument(help="The node that is really fenced.")],
    action: Annotated[str, typer.Argument(metavar="[reboot|off]", help="The fencing action.")] = "reboot",
    force: Annotated[bool, typer.Option("--force", "-F", help="Do not ask.")] = False,
) -> None:
    """Really fence a node, and measure each step: confirmation, recovery of its resources, and the node's return."""
    shell = shell_of(context)
    if action not in ("reboot", "off"):
        raise ShellError(f"{action!r} is no action for a test; expected reboot or off")
    running = verbs.affected(_live(shell), node)
    what = f"It runs {', '.join(running)}, which will be interrupted." if running else "It runs nothing."
    found = review(Fence(node, action), _live(shell))
    named_risks.require(shell, found.risks(), force=force, asks=True)
    lost = changes.grave(found)
    question = (f"{node} will lose its power without any warning ({action}).", what, lost, "Do it?")
    if not shell.sure(" ".join(filter(None, question)), force, cost=lost):
        return
    risks.record(_live(shell), found.risks())
    good = True
    with Client(shell.run_dir, timeout_s=None) as patient:
        for step in verbs.rehearse(patient, node, action):
            shell.say(f"{_seconds(step.ms):>8}  {step.what}", {} if step.ok else {".+": COLOURS["error"]})
            good = good and step.ok
    if not good:
        raise typer.Exit(1)


@app.command()
def history(
    context: typer.Context,
    node: Annotated[str | None, typer.Argument(metavar="[NODE]", help="Only the fencing of this node.")] = None,
    clear: Annotated[
        bool, typer.Option("--clear", help="Delete the history on all nodes. Storage fencings of absent nodes stay.")
    ] = False,
) -> None:
    """Show current and past fencing: when, by which device, why, and how long it took."""
    shell = shell_of(context)
    found = verbs.history(_live(shell), node)
    # An unknown name is no error, because a script may ask about a node that it removed.
    unknown = nodes.why_unknown(shell.live.query_cib(), node) if node and not found else ""
    if unknown:
        shell.warn(unknown)
    if clear and unknown:
        shell.say(f"the fencing history has no entry for {node}")
        return
    if clear:
        verbs.forget(_live(shell), node)
        shell.say(f"the fencing history{f' of {node}' if node else ''} is cleared")
        return
    for entry in found:
        shell.say(sentence(entry), COLOURS)
    if not found:
        shell.say(f"{node or 'no node'} was {'never ' if node else ''}fenced, as far as is known")


@app.command()
def release(context: typer.Context) -> None:
    """Allow the fencing of living nodes again. The cluster stops it after it had to fence too often."""
    shell = shell_of(context)
    verbs.release(_live(shell))
    shell.say("living nodes may be fenced again")


def sentence(entry: FenceRequest) -> str:
    """Return an entry of the history as one line."""
    when = time.strftime("%Y-%m-%d %H:%M:%S", time.localtime(entry.began))
    took = f" in {entry.ended - entry.began} s" if entry.ended else ""
    outcome = {"done": "ok", "failed": "error"}.get(entry.outcome, entry.outcome)
    by = f" by {entry.device}" if entry.device else ""
    where = f" on {entry.by}" if entry.by else ""
    why = f", because {entry.reason}" if entry.reason else ""
    text = f": {entry.text}" if entry.text and (entry.outcome != "done" or not entry.device) else ""
    due = f"; {on_due_in_words(entry.on_due)}" if entry.on_due else ""
    return f"{when}  {entry.target} {entry.action} {outcome}{by}{where}{took}{why}{text}{due}"


def _seconds(duration_ms: int) -> str:
    return f"{duration_ms / 1000:.1f} s"
