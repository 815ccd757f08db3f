"""Checks an operator's request to change the electorate: the nodes whose votes count, and the expected votes.

Each function returns the request as a `Wish`, on which the members then have to agree.
"""

from messaging.membership.node import Node
from messaging.quorum import votes as quorum
from messaging.quorum.votes import Electorate, Wish


def plan_expected(node: Node, votes: int, *, force: bool) -> Wish:
    """Return the request for `crm cluster expected-votes`. Raise ValueError with the reason if it is not possible."""
    view = node.view
    if view is None:
        raise ValueError("this node has no view of the cluster yet")
    return quorum.plan_expected(
        node.membership.roll, view.member_ids, node.config.votes, votes, quorate=view.quorate, force=force
    )


def plan_nodes(node: Node) -> Wish:
    """Return the request that follows from the nodes in the configuration.

    Raise ValueError if this part has no quorum.
    """
    rules = node.config.quorum
    return plan_electorate(
        node,
        quorum.listed_electorate(node.membership.roll.current, node.config.votes, rules.expected_votes),
    )


def plan_retirement(node: Node, node_id: int) -> Wish:
    """Return the request to stop counting the vote of a member that will be removed.

    Raise ValueError with the reason if this is not possible.
    """
    current = node.membership.roll.current
    members = tuple(each for each in current.members if each != node_id)
    votes = node.config.votes
    if not sum(votes.get(each, 0) for each in members):
        raise ValueError("no vote would be left")
    counted = sum(votes.get(each, 0) for each in members)
    retired = tuple(sorted({*current.retired, node_id}))
    return plan_electorate(node, Electorate(members, counted, retired))


def plan_electorate(node: Node, electorate: Electorate) -> Wish:
    """Return a request for this electorate. Raise ValueError if this part of the cluster has no quorum."""
    if node.view is None or not node.view.quorate:
        raise ValueError("this part of the cluster has no quorum")
    return Wish(electorate)
