"""Says for each rule of `crm ra test` what its mistake would do in a cluster."""

from dataclasses import replace
from fnmatch import fnmatchcase
from typing import Final

from crm.shell.agent_tester.report import Finding, Verdict

FENCED: Final = "the stop fails, and the cluster fences the node"
_TWICE: Final = "the cluster starts the service on another node while it still runs here"
_BY_RULE: Final = {
    "meta-data": "the cluster cannot check or run the resource",
    "unknown": "the cluster misreads the result of an action that the agent does not have",
    "validate": "tools refuse a right configuration",
    "monitor-stopped monitor-after-stop": "a probe finds the service on a node without it, and restarts it elsewhere",
    "stop stop-stopped stop-killed stop-without-*": FENCED,
    "start start-running": "the start fails, and the cluster bans the service from this node",
    "start-quiet monitor-quiet": "the output fills the logs, and hides the real errors",
    "monitor-running": "the first monitor fails, and services that depend on this one start too early",
    "one-instance": "two copies work on the same data, and a stop ends only one",
    "monitor-leaves": "processes pile up until the node has none left",
    "reload*": "a change of a parameter makes the service fail",
    "notify": "the instance misses the changes of the other instances",
    "left stop-frozen stop-waits monitor-frozen": _TWICE,
    "killed": "the service is down, the status is good, and nothing is recovered",
    "crash-code": "one crash bans the service from this node, or with 6 from all nodes",
    "start-killed start-stale interrupted-*": "after a crash or a power cut, this node cannot take the service again",
    "stale-pid": "the cluster overlooks a crash, or a stop hits a process of another service",
    "namesake": "another resource with the same program is killed with this one, or is mistaken for it",
    "empty-run": "the service starts on no node that has been rebooted",
    "probe-without-*": "a spare node lacks files on shared storage, so the service cannot fail over to it",
    "promotion": "the service has no primary, or the cluster is wrong about which one it is",
    "power-cut": "two nodes are primaries, and their data diverge",
    "primary-crash": "the cluster does not recover from a crash of the primary",
    "score": "the cluster promotes no instance",
    "score-renewed": "after an upgrade or another restart of Vigil, the standby is not promoted",
    "migration": "each live migration ends in a restart",
    "without-* wrong-* missing-*": "the cluster tries a hopeless start on each node, or runs a wrong configuration",
    "step-*": "the cluster takes an unexpected answer for a failure",
    "commands": "the agent skips a step, or takes the missing command for a failure of the service",
    "monitor-* other-level": "this monitor restarts a healthy service again and again",
}
"""The first row with a matching pattern counts."""


def explained(finding: Finding) -> Finding:
    """Return a finding with its effect in a cluster, unless it has one or is no mistake."""
    if finding.verdict not in (Verdict.BROKEN, Verdict.WARNING):
        return replace(finding, effect="")
    rows = (text for rules, text in _BY_RULE.items() if any(fnmatchcase(finding.rule, each) for each in rules.split()))
    return replace(finding, effect=finding.effect or next(rows))
