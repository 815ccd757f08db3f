"""The commands that `crm why` proposes help and weaken no protection, in any cluster after any events.

Random clusters get guards (rules on attributes and dates, capacity, tickets, separation) that keep resources stopped.
Each proposed command is typed into the shell on a copy of the CIB, and the protections are compared. After all commands
of a proposal, the policy engine must run the resource.
"""

import random
import re
import shlex
from copy import deepcopy
from pathlib import Path

import pytest
from lxml import etree
from random_clusters import RandomCluster

from crm.cib import xml
from crm.forecast.rehearsal.fault_simulation import rest
from crm.forecast.why.candidates import Proposal
from crm.forecast.why.proposals import Way, changed, ways_out
from crm.policy.model import Primitive
from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.shell.commandline.tree import run as crm
from crm.shell.shell import Shell

NOW = 1_700_000_000
ASKED = 3
SWITCHES = ("maintenance-mode", "stop-all-resources")
"""Options that an operator sets for a while. Everything else in `crm_config` is a limit or a protection."""
ONLY_LIVE = re.compile(r"crm (resource cleanup|cluster start|site ticket activate|fencing setup)\b")
"""Commands that need a running cluster, or have a placeholder, and remove no protection."""
ASSUMING = re.compile(
    r"crm (node clearstate|site ticket grant|node status-attr \S+ delete '#health|cluster quorum unblock)"
)
"""Commands that do harm if their assumption is wrong."""


def guard(cib: etree._Element, source: random.Random) -> None:
    """Add protections that keep some resources off some nodes."""
    constraints = xml.ensure_section(cib, "constraints")
    resources = [str(each.get("id")) for each in cib.iterfind("configuration/resources/*") if each.tag != "template"]
    nodes = [str(node.get("uname")) for node in cib.iterfind("configuration/nodes/node")]
    for number, name in enumerate(source.sample(resources, min(4, len(resources)))):
        condition = source.choice(
            (
                '<expression id="{0}-e" attribute="pingd" operation="not_defined"/>',
                '<expression id="{0}-e" attribute="rack" operation="ne" value="7"/>',
                '<date_expression id="{0}-e" operation="lt" end="2040-01-01"/>',
            )
        )
        rule = f'<rule id="{{0}}-r" score="-INFINITY">{condition}</rule>'
        kinds = (
            f'<rsc_location id="{{0}}" rsc="{name}">{rule}</rsc_location>',
            f'<rsc_location id="{{0}}" rsc="{name}" node="{source.choice(nodes)}" score="-INFINITY"/>',
            f'<rsc_ticket id="{{0}}" rsc="{name}" ticket="site" loss-policy="stop"/>',
            f'<rsc_colocation id="{{0}}" rsc="{name}" with-rsc="{source.choice(resources)}" score="-INFINITY"/>',
        )
        constraints.append(etree.fromstring(source.choice(kinds).format(f"guard-{number}")))


def protections(cib: etree._Element) -> set[str]:
    """Return everything that no proposal may take away."""
    found = set()
    for constraint in cib.iterfind("configuration/constraints/*"):
        plain = constraint.tag == "rsc_location" and constraint.find(".//rule") is None
        if not plain and not str(constraint.get("id")).startswith("cli-"):
            found.add(" ".join(f"{each.tag}{sorted(each.items())}" for each in constraint.iter()))
    for pair in cib.iterfind("configuration/crm_config//nvpair"):
        if pair.get("name") not in SWITCHES:
            found.add(f"{pair.get('name')}={pair.get('value')}")
    for limit in cib.iterfind("configuration//utilization/nvpair"):
        found.add(f"{limit.get('id')}: {limit.get('value')}")
    found |= {str(each.get("id")) for each in cib.iterfind("configuration/resources//primitive[@class='stonith']")}
    return found


def check(proposal: Proposal, cib: etree._Element, file: Path) -> str:
    """Return what a proposal takes away; "" if nothing."""
    if ASSUMING.match(proposal.command):
        return "" if proposal.condition else "it does not name its assumption"
    if ONLY_LIVE.match(proposal.command):
        return ""
    file.write_bytes(etree.tostring(cib))
    words = ["--cib", str(file), "--force", "--run-dir", str(file.parent), *shlex.split(proposal.command)[1:]]
    crm(words, Shell())
    lost = protections(cib) - protections(etree.fromstring(file.read_bytes()))
    return f"it takes away {sorted(lost)}" if lost else ""


def places_after(way: Way, cib: etree._Element, name: str, now: int, file: Path) -> list[str]:
    """Return the nodes on which a resource runs when all commands were typed and the cluster is idle."""
    file.write_bytes(etree.tostring(cib))
    for proposal in way.proposals:
        if ONLY_LIVE.match(proposal.command) or ASSUMING.match(proposal.command):
            file.write_bytes(etree.tostring(changed(etree.fromstring(file.read_bytes()), (proposal,))))
        else:
            words = ["--cib", str(file), "--force", "--run-dir", str(file.parent), *shlex.split(proposal.command)[1:]]
            assert crm(words, Shell()) == 0, proposal.command
    return [place.node for place in rest(etree.fromstring(file.read_bytes()), now, frozenset()).placement[name]]


@pytest.mark.parametrize("seed", range(8))
def test_proposals_help_and_weaken_no_protection(seed: int, tmp_path: Path) -> None:
    source = random.Random(seed)
    cluster = RandomCluster(seed)
    guard(cluster.cib, source)
    now = NOW
    for _ in range(3):
        event = cluster.perturb(now)
        transition = schedule(cluster.cib, now)
        execute(cluster.cib, transition, now, realistic=True)
        leaves = [rsc for rsc in transition.state.all_resources if isinstance(rsc, Primitive) and not rsc.removed]
        idle = [leaf for leaf in leaves if not leaf.active_nodes] or leaves
        for leaf in source.sample(idle, min(ASKED, len(idle))):
            node = source.choice((None, source.choice(transition.state.nodes).name))
            ways = ways_out(deepcopy(cluster.cib), now, leaf.config_id, node) or ()
            for way in ways[:1]:
                places = places_after(way, cluster.cib, leaf.config_id, now, tmp_path / "cib.xml")
                typed = [proposal.command for proposal in way.proposals]
                assert places and node in (None, *places), f"seed {seed}, {leaf.id} on {node}: {typed} do not help"
            for way in ways:
                for proposal in way.proposals:
                    wrong = check(proposal, cluster.cib, tmp_path / "cib.xml")
                    assert not wrong, f"seed {seed}, after {event}, {leaf.id} on {node}: {proposal}: {wrong}"
        now += 10
