"""Turns node health into location scores (spec: Health as a score; Node health).

Theory of operation. Agents set node attributes whose names begin with `#health`. Their values are numbers or colours.
The health strategy decides which score a colour stands for. The health of a node is the sum of these scores. If it is
not zero, it is a location score of the node for every top-level resource. A resource can be exempt from negative scores
(allow-unhealthy-nodes).
"""

from crm.policy.constraints.model import Location
from crm.policy.model import Cause, ClusterState
from crm.policy.options import health_colours
from crm.policy.values import add_scores, parse_score, truthy


def health_locations(state: ClusterState) -> list[Location]:
    """Return the location scores of all top-level resources for each node whose health is not zero."""
    if state.options.health_strategy == "none":
        return []
    words = health_colours(state.options)
    found = []
    for node in state.nodes:
        health = state.options.health_base if state.options.health_strategy == "progressive" else 0
        attributes: list[str] = []
        for name, text in node.attributes.items():
            if name.startswith("#health"):
                health = add_scores(health, parse_score(text, words) or 0)
                attributes.append(f"{name}={text}")
        if health == 0:
            continue
        cause = Cause("health", node.name, f"the health of {node.name} ({', '.join(attributes) or 'node-health-base'})")
        found += [
            Location(rsc, {node: health}, cause)
            for rsc in state.resources
            if health > 0 or not truthy(rsc.meta.get("allow-unhealthy-nodes"))
        ]
    return found
