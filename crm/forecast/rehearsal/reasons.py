"""Say why services stay down after a fault.

The search for the constraints that leave a resource no node places the whole cluster several times. So many services
are explained in small groups, each on the part of the CIB that decides about it.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from lxml.etree import _Element

from crm.forecast.rehearsal.fault_simulation import Stage
from crm.policy.affected_resources import AffectedResources
from crm.policy.constraints.read import read_constraints
from crm.policy.excerpt import excerpt, ids_inside
from crm.policy.explain import Explanation
from crm.policy.replicas import copies, keepers
from crm.policy.replicas.copies import Copies
from crm.policy.state import unpack

AT_ONCE: Final = 8
"""Number of services that one run of the policy engine explains."""


def why_down(stage: Stage, parts: Sequence[str], now: int) -> dict[str, str]:
    """Return why each part is down: the constraints that leave it no node, else the policy engine's first reason."""
    if not parts:
        return {}
    if not stage.nodes:
        return dict.fromkeys(parts, "no member is left: a node without quorum may be reset or fenced, too")
    found: dict[str, str] = {}
    for cib, some in [(stage.cib, parts)] if len(parts) <= AT_ONCE else _Groups(stage.cib, now).of(stage.cib, parts):
        explanation = Explanation.of(cib, now)
        found |= {part: _reason(stage, explanation, part) for part in some}
    return found


class _Groups:
    """Divides the question about many resources."""

    def __init__(self, cib: _Element, now: int) -> None:
        state = unpack(cib, now, masked=False)
        self._ties = AffectedResources(state, read_constraints(state))
        self._inside: Mapping[str, set[str]] = ids_inside(state)
        self._tops = {name: top for top, names in self._inside.items() for name in names}

    def of(self, cib: _Element, parts: Sequence[str]) -> Iterator[tuple[_Element, Sequence[str]]]:
        """Yield groups of the parts, each with its excerpt. An excerpt is cut from a larger one, not from the whole."""
        size = max(AT_ONCE, -(-len(parts) // AT_ONCE))
        groups = [parts[place : place + size] for place in range(0, len(parts), size)]
        needed = [self._ties.deciding(self._tops[part] for part in some) for some in groups]
        if len(groups) == 1 or needed[0] == needed[1]:
            yield cib, parts  # They are tied to each other, so nothing would get smaller.
            return
        for some, tops in zip(groups, needed, strict=True):
            yield from self.of(excerpt(cib, {name for top in tops for name in self._inside[top]}), some)


def _reason(stage: Stage, explanation: Explanation, part: str) -> str:
    if part in stage.stuck:
        return stage.stuck[part]
    rsc = explanation.resource(part)
    if held := sorted({node.name for node in rsc.active_nodes} & stage.unfenced):
        wrong = "; ".join(stage.survey.known.wrong_about(held[0]))
        return f"{part} may still run on {held[0]}, and no device can fence {held[0]}" + (wrong and f" ({wrong})")
    if not explanation.state.quorate and explanation.state.options.no_quorum_policy != "ignore":
        return f"the rest of the cluster ({', '.join(sorted(stage.nodes))}) has no quorum"
    if any(leaf.failure_ignored or (leaf.failed and not leaf.managed) for leaf in rsc.leaves()):
        return f"the cluster does not recover {part} after a failure (on-fail)"
    own = (data for data in copies.read(explanation.state, rsc.outermost) if data.name == part)
    if reason := "".join(map(_lack_of_copies, own)):
        return reason
    conflict = explanation.conflict(rsc)
    sentences = conflict.sentences if conflict is not None else explanation.why_stopped(rsc)
    return sentences[0].partition("; without any")[0]


def _lack_of_copies(data: Copies) -> str:
    """Return why replicated data serve nobody although an instance runs; empty if the copies are not the reason."""
    if data.is_starved:
        return f"{data.name} has no standby: {keepers.STARVED}"
    readings = {node.name: data.on(node) for node in data.standbys}
    if data.primaries or not readings or not all(each.may_catch_up for each in readings.values()):
        return ""
    return f"no copy of {data.name} can be promoted: " + "; ".join(f"{n} {each.text}" for n, each in readings.items())
