"""The arithmetic of quorum: from votes to a verdict with its reason, and from one electorate to the next. Pure
functions.

`assess` judges a view by these rules, in this order:

1. A node that was stopped for a while and then found itself alone has no quorum until it has listened for a deadtime.
2. With `wait_for_all`, a view has no quorum if none of its members has ever seen all nodes together, unless all are
   here now.
3. A view with more than half of the expected votes has quorum.
4. A view with exactly half of the votes has no quorum if all its members have lost their network
   (`messaging.quorum.network_state`). So they fence nobody.
5. Otherwise, the rule for even splits decides about exactly half of the votes. With `two_node`, the view has quorum,
   and fencing decides which half survives. With a tie-breaker, the view has quorum if a member has its evidence. With
   `auto_tie_breaker`, the half with the deciding node has quorum. Without such a rule, neither half has.
6. A view with fewer votes has no quorum.
7. The last of two nodes needs neither evidence nor its network while the other one is known to be off
   (`messaging.membership.last_node`).

With a ping tie-breaker, both halves may have evidence. Then both have quorum, and fencing decides. The half with the
lowest node id is *preferred*, and the other one delays its fencing for a moment (crm does this). If a peer is dead, the
survivor has quorum at once, whatever its id is.

The *electorate* is the set of nodes whose votes count. At first, these are all nodes of the configuration.
`last_man_standing` removes nodes that are lost for longer than its window. `allow_downscale` removes nodes that left
cleanly. The operator can remove nodes (`crm cluster expected-votes`, `crm cluster remove`). Nodes that return are added
again. The electorate is a set and not only a number, because two halves could each have the right number of votes from
different nodes.

An electorate is replaced in two steps (`successor`), each with a view of its own. In the first one, both electorates
count (`pending`), and a view needs quorum in both. When every member of a quorate view has this on its disk, only the
new electorate counts. So a part that only knows the old one has lost its quorum before that, whatever fails in between:
two simultaneous quorate views always have a member in common. `Roll.since`, the view of the decision, shows which
electorate is newer. Nodes that meet continue with the newest.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final, NamedTuple

from messaging.types import Shortfall, ViewId

CONFIGURED = ViewId(0, 0)
UNSEEN: Final = "wait_for_all"
"""Word in the reason of a verdict that waits for nodes that were never seen."""
NO_NETWORK: Final = "lost its network"
"""Words in the reason of a verdict about nodes without a network."""
OTHER_OFF: Final = "the other node is known to be off"
"""Words in the reason of a verdict that needs no tie-breaker."""


@dataclass(frozen=True, slots=True)
class Ballots:
    """The input of a quorum verdict. Votes are counted over the members of a view that are in the electorate.

    `present_nodes` and `all_nodes` count those of the configuration. `awaited`: the number of absent nodes for which
    `wait_for_all` waits. `decides`: the node of `auto_tie_breaker` is present. `cut_off`: all members have lost their
    network. `sees`: one of them has it. `refused`: the rest of the cluster reports that it continues without them.
    `others_off`: the absent nodes are known to be off.
    """

    present_votes: int
    expected_votes: int
    present_nodes: int
    all_nodes: int
    seen_all: bool
    evidence: bool
    distrusted: bool = False
    decides: bool = False
    cut_off: bool = False
    sees: bool = False
    refused: bool = False
    awaited: int = 0
    others_off: bool = False


@dataclass(frozen=True, slots=True)
class Rules:
    """The configured quorum rules.

    `tie_breaker` is the name of an external tie-breaker, or empty. With `tie_breaker_votes`, it adds votes to the side
    with its evidence, instead of deciding even splits. `tie_prefer`: which of equal sides it prefers
    (`messaging.quorum.preference`). `tie_shared`: several sides may have its evidence, and fencing decides between
    them.

    `auto_tie_breaker` is empty, `lowest`, `highest` or `list` (then `tie_nodes` has the ids). `least_votes`:
    `allow_downscale` never goes below this.

    `automatic_two_node`, `automatic_wait_for_all`: the rule is a default that follows from the number of nodes whose
    votes count (`in_force`). Two nodes stay a pair until the third one has joined.
    """

    two_node: bool = False
    wait_for_all: bool = False
    automatic_two_node: bool = False
    automatic_wait_for_all: bool = False
    ignore: bool = False
    tie_breaker: str = ""
    tie_breaker_votes: int = 0
    tie_prefer: str = "lowest"
    tie_shared: bool = False
    auto_tie_breaker: str = ""
    tie_nodes: tuple[int, ...] = ()
    last_man_standing: bool = False
    allow_downscale: bool = False
    least_votes: int = 1


@dataclass(frozen=True, slots=True)
class Verdict:
    """The verdict about quorum, with its reason.

    `satisfied`: from now on, no member of this view has to wait for all nodes.
    """

    quorate: bool
    reason: str
    satisfied: bool
    shortfall: Shortfall = Shortfall.OTHER


@dataclass(frozen=True, slots=True)
class Electorate:
    """The nodes whose votes count, and the number of votes of which more than half are needed.

    This number is never less than the sum of their votes. `retired` nodes are about to be removed: they have no vote,
    and cannot join again.
    """

    members: tuple[int, ...] = ()
    expected: int = 0
    retired: tuple[int, ...] = ()


NOBODY = Electorate()


@dataclass(frozen=True, slots=True)
class Roll:
    """The electorate that the members of view `since` have on their disks. With `pending`, both electorates count.

    The electorate of the configuration belongs to no view (`CONFIGURED`).
    """

    since: ViewId = CONFIGURED
    current: Electorate = NOBODY
    pending: Electorate | None = None


EMPTY_ROLL = Roll()


@dataclass(frozen=True, slots=True)
class Wish:
    """An electorate that an operator requests.

    `force`: change it without quorum, because the operator has made sure that the other nodes are off.
    """

    electorate: Electorate
    force: bool = False


@dataclass(frozen=True, slots=True)
class Circumstances:
    """The circumstances, beside the rules, on which a change of the electorate depends.

    `on_disk`: every member has the present roll. `window_over`: the members were the same for the window of
    `last_man_standing`. `goodbyes` are nodes that left cleanly.
    """

    members: frozenset[int]
    quorate: bool
    on_disk: bool
    window_over: bool = False
    goodbyes: frozenset[int] = frozenset()
    wish: Wish | None = None


def majority(votes: int) -> int:
    """Return the least number of votes that is more than half."""
    return votes // 2 + 1


def in_force(rules: Rules, electorate: Electorate, votes: Mapping[int, int]) -> Rules:
    """Return the rules, with the defaults that depend on the number of nodes whose votes count."""
    if not (rules.automatic_two_node or rules.automatic_wait_for_all):
        return rules
    counted = [votes.get(node_id, 0) for node_id in electorate.members]
    two_node = counted == [1, 1] if rules.automatic_two_node else rules.two_node
    wait_for_all = len(counted) == 2 or len(votes) == 2 if rules.automatic_wait_for_all else rules.wait_for_all
    if (two_node, wait_for_all) == (rules.two_node, rules.wait_for_all):
        return rules
    return replace(rules, two_node=two_node, wait_for_all=wait_for_all)


def awaited_nodes(roll: Roll, electorate: Electorate, votes: Mapping[int, int], rules: Rules) -> frozenset[int]:
    """Return the nodes for which `wait_for_all` waits.

    Usually these are the nodes whose votes count. A node without a vote has not joined yet, and may never do so.

    All configured nodes are awaited if some may have lost their votes, because they may run again without this part.
    The cause can be `last_man_standing`, `allow_downscale`, or a single node that continued.
    """
    changing = rules.last_man_standing or rules.allow_downscale or len(electorate.members) < 2
    return frozenset(votes if changing and roll.since != CONFIGURED else electorate.members)


def is_waiting_pair(votes: Mapping[int, int], rules: Rules) -> bool:
    """Return whether the cluster has two nodes, and each one has no quorum after a boot until it has met the other.

    With more nodes, one that has booted may learn from any other that `wait_for_all` is satisfied.
    """
    return len(votes) == 2 and not rules.ignore and (rules.wait_for_all or rules.automatic_wait_for_all)


def may_have_rival(roll: Roll, votes: Mapping[int, int], rules: Rules) -> bool:
    """Return whether both halves of an even split may have quorum, so that fencing decides between them."""
    electorates = [each for each in (roll.current, roll.pending) if each is not None]
    return (
        rules.ignore
        or bool(rules.tie_breaker and rules.tie_shared)
        or any(in_force(rules, each, votes).two_node for each in electorates)
    )


def fences_later(roll: Roll, members: frozenset[int], votes: Mapping[int, int], rules: Rules) -> bool:
    """Return whether these members are the half of an even split that lets its rival fence first.

    The half with the lowest node id fences at once.
    """
    counted = [node_id for node_id in roll.current.members if votes.get(node_id, 0)]
    even = 2 * _sum(members & set(counted), votes) == roll.current.expected
    return even and may_have_rival(roll, votes, rules) and min(counted, default=0) not in members


# --- the verdict ------------------------------------------------------------------------------------------------------


def assess(
    roll: Roll,
    members: frozenset[int],
    votes: Mapping[int, int],
    rules: Rules,
    *,
    seen_all: bool,
    evidence: bool,
    distrusted: bool = False,
    cut_off: bool = False,
    sees: bool = False,
    refused: bool = False,
    off: frozenset[int] = frozenset(),
) -> Verdict:
    """Return whether these members have quorum, and why.

    `votes` has the votes of all configured nodes. `off`: nodes that are known to be off, and wait after a boot.
    """
    verdicts = [
        judge(
            Ballots(
                present_votes=sum(votes.get(node_id, 0) for node_id in electorate.members if node_id in members),
                expected_votes=electorate.expected,
                present_nodes=len(members),
                all_nodes=len(votes),
                seen_all=seen_all,
                evidence=evidence,
                distrusted=distrusted,
                decides=deciding_node(electorate, votes, rules) in members,
                cut_off=cut_off,
                sees=sees,
                refused=refused,
                awaited=len(awaited_nodes(roll, electorate, votes, rules) - members),
                others_off=bool(off) and votes.keys() - members == off,
            ),
            in_force(rules, electorate, votes),
        )
        for electorate in (roll.current, roll.pending)
        if electorate is not None
    ]
    verdict = next((each for each in verdicts if not each.quorate), verdicts[0])
    note = _note(roll, votes)
    return replace(verdict, reason=verdict.reason + note) if note else verdict


def deciding_node(electorate: Electorate, votes: Mapping[int, int], rules: Rules) -> int | None:
    """Return the node whose half wins by `auto_tie_breaker`.

    Both halves find the same node, so only one of them has it.
    """
    candidates = [node_id for node_id in electorate.members if votes.get(node_id, 0)]
    match rules.auto_tie_breaker:
        case "lowest":
            return min(candidates, default=None)
        case "highest":
            return max(candidates, default=None)
        case "list":
            return next((node_id for node_id in rules.tie_nodes if node_id in electorate.members), None)
    return None


def _note(roll: Roll, votes: Mapping[int, int]) -> str:
    """Return a remark about whose votes count, unless all votes count."""
    if roll.pending is not None:
        return f" (the electorate changes: {_ids(roll.current)} and {_ids(roll.pending)} both count)"
    if set(roll.current.members) != set(votes) and roll.since == CONFIGURED:
        return f" (counting the votes of {_ids(roll.current)}; the others have not joined yet)"
    if set(roll.current.members) != set(votes):
        return f" (counting the votes of {_ids(roll.current)}, since view {roll.since})"
    return ""


def _ids(electorate: Electorate) -> str:
    return "{" + " ".join(map(str, electorate.members)) + "}"


class _Ruling(NamedTuple):
    quorate: bool
    reason: str
    shortfall: Shortfall = Shortfall.OTHER


def judge(ballots: Ballots, rules: Rules) -> Verdict:
    """Return the quorum verdict for one electorate."""
    quorate, reason, shortfall = _verdict(ballots, rules)
    if not quorate and ballots.others_off and _verdict(replace(ballots, evidence=True, cut_off=False), rules)[0]:
        quorate, reason, shortfall = _Ruling(True, f"{OTHER_OFF}, and waits for this one when it starts")
    have = f"{ballots.present_votes} of {ballots.expected_votes} votes"
    return Verdict(quorate, f"{have}; {reason}", not ballots.awaited or (quorate and ballots.seen_all), shortfall)


def _verdict(ballots: Ballots, rules: Rules) -> _Ruling:
    """Return whether there is quorum, and why. The text of this module has the rules."""
    everybody = ballots.present_nodes >= ballots.all_nodes
    needed = majority(ballots.expected_votes)
    if ballots.refused:
        return _Ruling(
            False,
            "the cluster goes on without this node, which was removed or is still to be added (crm cluster join)",
        )
    if rules.ignore:
        return _Ruling(True, "quorum is ignored by configuration")
    if ballots.distrusted and not everybody:
        return _Ruling(False, "stopped for longer than deadtime, listening before anything is claimed")
    if rules.wait_for_all and ballots.awaited and not ballots.seen_all:
        return _Ruling(False, f"{UNSEEN}: {ballots.awaited} not seen since this start", Shortfall.UNSEEN_NODES)
    if rules.tie_breaker_votes:
        return _with_votes_of_the_tie_breaker(ballots, rules)
    if ballots.present_votes >= needed:
        return _Ruling(True, "majority")
    if ballots.present_votes * 2 != ballots.expected_votes or not ballots.present_votes:
        return _Ruling(False, f"{needed} needed", _lack_of_votes(ballots, needed))
    if ballots.cut_off and (
        ballots.evidence or rules.tie_breaker != "ping"
    ):  # ping without evidence gets its own reason below
        return _Ruling(
            False, f"even split, and this half has {NO_NETWORK}: it fences nobody and waits", Shortfall.NETWORK
        )
    if rules.two_node:
        network = "; this half has its network" if ballots.sees else ""
        return _Ruling(True, f"two_node: half is enough, fencing decides{network}")
    if rules.auto_tie_breaker:
        where = "here" if ballots.decides else "not here"
        return _Ruling(ballots.decides, f"even split, the node of auto_tie_breaker {rules.auto_tie_breaker} is {where}")
    if not rules.tie_breaker:
        return _Ruling(False, "even split without tie-breaker")
    if ballots.evidence:
        return _Ruling(True, f"even split, tie-breaker {rules.tie_breaker} holds here")
    return _Ruling(False, f"even split, tie-breaker {rules.tie_breaker} does not hold here")


def _lack_of_votes(ballots: Ballots, needed: int) -> Shortfall:
    return Shortfall.ONE_VOTE if needed - ballots.present_votes == 1 else Shortfall.OTHER


def _with_votes_of_the_tie_breaker(ballots: Ballots, rules: Rules) -> _Ruling:
    """Return whether this side has more than half of all votes, with those of the tie-breaker, and why.

    Only one side can have the tie-breaker's evidence.
    """
    theirs = rules.tie_breaker_votes
    needed = majority(ballots.expected_votes + theirs)
    counted = ballots.evidence and not ballots.cut_off
    have = ballots.present_votes + (theirs if counted and ballots.present_votes else 0)
    where = "counted here" if counted else f"this half has {NO_NETWORK}" if ballots.cut_off else "not here"
    reason = f"{needed} needed, {have} with the {theirs} of tie-breaker {rules.tie_breaker} ({where})"
    if have >= needed:
        return _Ruling(True, reason)
    return _Ruling(False, reason, Shortfall.NETWORK if ballots.cut_off else _lack_of_votes(ballots, needed))


# --- from one electorate to the next ----------------------------------------------------------------------------------


def configured(votes: Mapping[int, int], expected: int) -> Roll:
    """Return the electorate of a cluster whose electorate has never changed."""
    return Roll(current=Electorate(tuple(sorted(votes)), expected))


def newest(rolls: Iterable[Roll]) -> Roll:
    """Return the newest of the rolls that the nodes have.

    Of several with the same age, it is the one with the fewest nodes. A new node that was set up by hand counts itself
    before it has joined; the others do not.
    """
    return max(rolls, key=lambda roll: (roll.since, -len(roll.current.members)), default=EMPTY_ROLL)


def successor(
    roll: Roll, ballot: ViewId, circumstances: Circumstances, votes: Mapping[int, int], expected: int, rules: Rules
) -> Roll:
    """Return the roll that the view `ballot` installs. This is `roll` itself if nothing changes.

    `expected`: the expected votes of the configuration if all nodes are present.
    """
    wish = circumstances.wish
    if wish is not None and wish.force:
        return Roll(ballot, wish.electorate)
    if not circumstances.quorate or rules.ignore:
        return roll
    if roll.pending is not None:
        return Roll(ballot, roll.pending) if circumstances.on_disk else roll
    wanted = wish.electorate if wish is not None else wanted_electorate(roll, circumstances, votes, expected, rules)
    return roll if wanted == roll.current else Roll(ballot, roll.current, wanted)


def plan_expected(
    roll: Roll, members: frozenset[int], votes: Mapping[int, int], expected: int, *, quorate: bool, force: bool
) -> Wish:
    """Return the request that follows from the expected votes of an operator.

    Raise ValueError with the reason if this is not possible.
    """
    present = _sum(members, votes)
    everybody = set(roll.current.members) | members
    if not present:
        raise ValueError("no node with a vote is here")
    if expected < present:
        raise ValueError(
            f"expected votes of {expected} are less than the {present} that are here: "
            f"two halves could each have a majority"
        )
    if not quorate and not force:
        raise ValueError(
            "this part of the cluster has no quorum; that the other nodes run nothing can only be said with --force"
        )
    if force and not quorate and present < majority(expected):
        raise ValueError(f"with {expected} expected votes the {present} that are here have no quorum either")
    chosen = everybody if expected >= _sum(everybody, votes) else members
    return Wish(Electorate(tuple(sorted(chosen)), expected), force=force and not quorate)


def listed_electorate(current: Electorate, votes: Mapping[int, int], expected: int) -> Electorate:
    """Return the electorate after nodes were added to or removed from the configuration.

    The vote of a new node counts only after it has joined (`wanted_electorate`). Otherwise a node that never starts
    could cost the others their quorum.
    """
    chosen = tuple(sorted(set(current.members) & votes.keys()))
    counted = _sum(chosen, votes)
    return Electorate(chosen, max(counted, expected) if set(chosen) >= votes.keys() else counted)


def wanted_electorate(
    roll: Roll, circumstances: Circumstances, votes: Mapping[int, int], expected: int, rules: Rules
) -> Electorate:
    """Return the electorate that the rules require, without a request of an operator."""
    before = roll.current
    chosen = set(before.members) | (circumstances.members - set(before.retired))
    if rules.last_man_standing and circumstances.window_over:
        chosen &= circumstances.members
    if rules.allow_downscale:
        for node_id in sorted((circumstances.goodbyes & chosen) - circumstances.members):
            if _sum(chosen - {node_id}, votes) >= max(1, rules.least_votes):
                chosen.discard(node_id)
    if chosen == set(before.members):
        return before
    counted = _sum(chosen, votes)
    everybody = chosen >= votes.keys()
    return Electorate(tuple(sorted(chosen)), max(counted, expected) if everybody else counted, before.retired)


def _sum(node_ids: Iterable[int], votes: Mapping[int, int]) -> int:
    return sum(votes.get(node_id, 0) for node_id in node_ids)


# --- as JSON, for the disk and for queries ----------------------------------------------------------------------------


def roll_document(roll: Roll) -> dict[str, Any]:
    """Return the electorate as JSON; `read_roll` is its inverse."""
    return {
        "since": [roll.since.sequence, roll.since.leader],
        "current": _electorate_document(roll.current),
        "pending": None if roll.pending is None else _electorate_document(roll.pending),
    }


def _electorate_document(electorate: Electorate) -> dict[str, Any]:
    return {
        "members": list(electorate.members),
        "expected": electorate.expected,
        "retired": list(electorate.retired),
    }


def read_roll(document: dict[str, Any]) -> Roll:
    """Read a document of `roll_document`.

    Raise KeyError, TypeError or ValueError for any other document.
    """
    sequence, leader = document["since"]
    pending = document["pending"]
    return Roll(
        ViewId(int(sequence), int(leader)),
        _read_electorate(document["current"]),
        None if pending is None else _read_electorate(pending),
    )


def _read_electorate(document: dict[str, Any]) -> Electorate:
    return Electorate(
        tuple(int(node_id) for node_id in document["members"]),
        int(document["expected"]),
        tuple(int(node_id) for node_id in document["retired"]),
    )
