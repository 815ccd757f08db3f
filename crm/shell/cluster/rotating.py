"""Implement `crm cluster rotate-key`: replace the cluster's key on all members.

The certificates of remote nodes, guests and containers follow from the key. Their connections go on, but no new one can
be made. The cluster fences a machine to which it cannot connect again, so the command asks first.
"""

from typing import Annotated

import typer
from lxml import etree

from crm.admin.verbs.target import edit
from crm.cib import connections
from crm.cib.records import certificates
from crm.shell.cluster.level import app, program
from crm.shell.shell import shell_of
lazy from crm.policy.reasons.words import listed
lazy from crm.shell.cluster import links


@app.command("rotate-key")
def rotate_key(
    context: typer.Context,
    force: Annotated[
        bool, typer.Option("--force", "-F", help="Do not ask, even if remote nodes are connected.")
    ] = False,
) -> None:
    """Replace the cluster's key on all nodes, without an outage. If it was interrupted, run it again to continue."""
    shell = shell_of(context)
    cib = shell.live.query_cib()
    lost = cost(cib)
    if lost and not shell.sure(f"{lost} Replace the key all the same?", force, cost=lost):
        return
    for line in links.follow_rotation(shell.live):
        shell.say(line)
    if old := certificates.listed(cib):
        edit(shell.live.target, lambda document: certificates.take_away(document, {each.number for each in old}))
    for user in dict.fromkeys(each.user for each in old):
        shell.say(f"{user} needs a new certificate:  {program()} cluster certificate {user}")
    for line in renewals(cib):
        shell.say(line)


def cost(cib: etree._Element) -> str:
    """Return a warning about the connected nodes that could not connect again with another key, or an empty text."""
    states = cib.iterfind("status/node_state[@remote_node='true'][@in_ccm='true']")
    names = sorted({str(state.get("uname")) for state in states}.intersection(connections.remote_nodes(cib)))
    if not names:
        return ""
    return (
        f"The new key makes the certificate of {listed(names, 6)} invalid. Until it is replaced, each move or loss of "
        "the connection gets such a node fenced."
    )


def renewals(cib: etree._Element) -> list[str]:
    """Return the steps that give new certificates to all nodes that are no members."""
    bundles = [str(each.get("id")) for each in cib.iterfind("configuration/resources/bundle[primitive]")]
    lines = [f"to give its containers new certificates:  {program()} resource restart {name}" for name in bundles]
    for name in connections.remote_nodes(cib):
        if not any(connections.is_of_bundle(bundle, name) for bundle in bundles):
            lines.append(f"{name} needs a new certificate:  {program()} cluster certificate --remote {name}")
    if len(lines) > len(bundles):
        lines.append(
            "copy each one to its machine as /etc/vigil/remote.pem, then there:  systemctl restart vigil-remote"
        )
    return lines
