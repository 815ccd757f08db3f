"""Decides about a small change of the CIB, such as one failed resource, without scheduling the whole cluster.

Theory of operation. `IncrementalScheduler` remembers the last CIB that needed no actions. The next one may differ from
it only in the histories and fail counts of some resources. Then all other resources still need no actions, because a
resource depends only on its component (`crm.policy.related`) and on the load of the nodes. So the policy engine gets a
small CIB with all nodes, the changed components and the fence devices.

Its answer counts only if the other resources could not change it: every resource of the part runs and stays where it
is, because of its score and not because another node has more resources; and no node is fenced. Otherwise, and after
any other change, `decide` returns None and the whole CIB is scheduled.

The whole CIB is always scheduled for components with a clone, and for clusters with bundles, guests, remote nodes,
tickets, placement by capacity, tags or patterns in constraints, unfencing, shutdown locks or a move that ends by
itself.
"""

import itertools
import re
from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass
from typing import Final

from lxml import etree
from lxml.etree import _Element

from crm.cib import xml
from crm.cib.records import node_faults, passing_moves
from crm.daemon.scheduler.documents import pieces_of
from crm.policy.model import ClusterState, FenceNode, Group, NodeKind, Primitive
from crm.policy.related import related
from crm.policy.schedule import Transition, schedule

MAX_TOUCHED: Final = 8
"""Maximum number of resources with new histories. Beyond it, scheduling the whole CIB costs little more."""
_VOLATILE: Final = re.compile(
    rb' (?:admin_epoch|epoch|num_updates|cib-last-written|update-(?:origin|client|user)|execution-date)="[^"]*"'
)
_HISTORY: Final = re.compile(rb'<lrm_resource [^>]*?\bid="([^"]*)"[^>]*?(?:/>|>.*?</lrm_resource>)', re.DOTALL)
_COUNT: Final = re.compile(
    rb'\s*<nvpair [^>]*?\bname="(?:fail-count|last-failure|#failure-times)-([^"#]*)#[^"]*"[^>]*/>'
)
_EMPTY: Final = re.compile(rb"\s*<(instance|transient)_attributes [^>]*?(?:/>|>\s*</\1_attributes>)")
_UNFIT: Final = (b"<tags", b"rsc-pattern", b"id-ref=", b"<rsc_ticket", b"<bundle", b"remote-node", b'type="remote"')


@dataclass(frozen=True, slots=True)
class _State:
    """The content of a `node_state`: histories and fail counts by resource, and the text around them (`frame`).

    `clear`: each resource has one history.
    """

    histories: dict[bytes, bytes]
    counts: dict[bytes, list[bytes]]
    frame: bytes
    clear: bool

    @classmethod
    def of(cls, text: bytes) -> _State:
        histories: dict[bytes, bytes] = {}
        around, at, number = [], 0, 0
        for match in _HISTORY.finditer(text):
            histories[match[1]] = match[0]
            around.append(text[at : match.start()])
            at, number = match.end(), number + 1
        rest = b"".join((*around, text[at:]))
        counts: dict[bytes, list[bytes]] = {}
        for match in _COUNT.finditer(rest):
            counts.setdefault(match[1], []).append(match[0])
        frame = _EMPTY.sub(b"", _EMPTY.sub(b"", _COUNT.sub(b"", rest)))
        return cls(histories, counts, frame, number == len(histories))


@dataclass(slots=True)
class _Base:
    """A CIB that needed no actions at `at_s`, and needs none until `recheck_by`.

    `around` has the texts before, between and after its node states.
    """

    at_s: int
    recheck_by: int | None
    around: list[bytes]
    states: list[bytes]
    configuration: _Configuration


class IncrementalScheduler:
    """The last CIB that needed no actions. Decides about small changes of it."""

    def __init__(self) -> None:
        self._base: _Base | None = None
        self._offered: tuple[bytes, int, Transition] | None = None

    def offer(self, document: bytes, epoch_s: int, transition: Transition) -> None:
        """Note a decision about the whole CIB. `settle` remembers it after the answer was sent."""
        self._offered = (document, epoch_s, transition)

    def settle(self) -> None:
        offered, self._offered = self._offered, None
        if offered is not None:
            self.remember(*offered)

    def forget(self) -> None:
        self._base = self._offered = None

    def remember(self, document: bytes, epoch_s: int, transition: Transition) -> None:
        """Remember this CIB if it needs no actions and has no unsuitable features.

        Takes about as long as a decision.
        """
        if not transition.idle or not _is_plain(transition):
            return
        before, self._base = self._base, None
        pieces = pieces_of(document)
        if not pieces:
            return
        around = [document[end:start] for (_, end), (start, _) in itertools.pairwise([(0, 0), *pieces])]
        around = [_steady(around[0]), *around[1:], document[pieces[-1][1] :]]
        if any(word in text for word in _UNFIT for text in around):
            return
        if document.count(b"<lrm_resource ") != document.count(_BEGIN_HISTORY):
            return  # the id does not come first, so another program wrote this text
        same = before is not None and before.around == around
        configuration = before.configuration if before is not None and same else _Configuration(b"".join(around))
        if configuration.plain:
            states = [document[start:end] for start, end in pieces]
            self._base = _Base(epoch_s, transition.recheck_by, around, states, configuration)

    def decide(self, document: bytes, epoch_s: int) -> Transition | None:
        """Return the transition for the changed components; None when the whole CIB has to be scheduled."""
        base = self._base
        if base is None or epoch_s < base.at_s or (base.recheck_by is not None and base.recheck_by <= epoch_s):
            return None
        states = _states_now(base, document)
        touched = None if states is None else _touched(base.states, states)
        if states is None or touched is None:
            return None
        names = {name.decode().partition(":")[0] for name in touched}
        if not names or len(names) > MAX_TOUCHED or not names <= base.configuration.numbers.keys():
            return None
        configuration, wanted = base.configuration.part(names)
        parts = [_state_text(state, wanted) for state in states]
        if None in parts:
            return None
        status = b"<status>" + b"".join(part for part in parts if part is not None) + b"</status>"
        part = xml.parse(configuration.replace(_MARK, status, 1), comments=False)
        transition = schedule(part, epoch_s, masked=False)
        return transition if _holds_beside_others(transition) else None

    def graph(self, transition: Transition) -> str:
        """Return the graph for the changed components.

        Its recheck time is the earliest time at which they or the rest of the cluster can change.
        """
        text, moment = transition.to_xml(), self.recheck_by(transition)
        if moment is None:
            return text
        head, end, rest = text.partition(">")
        head = _RECHECK.sub("", head).replace("<transition_graph", f'<transition_graph recheck-by="{moment}"', 1)
        return head + end + rest

    def recheck_by(self, transition: Transition) -> int | None:
        """Return the earliest time at which the cluster needs a new decision, or None."""
        known = [transition.recheck_by, self._base.recheck_by if self._base is not None else None]
        return min((each for each in known if each is not None), default=None)


_MARK: Final = b"<status/>"
_RECHECK: Final = re.compile(r" recheck-by=\"\d+\"")
_BEGIN: Final = b"<node_state "
_END: Final = b"</node_state>"
_BEGIN_HISTORY: Final = b'<lrm_resource id="'


def _is_plain(transition: Transition) -> bool:
    """Return whether the state has nothing by which one component affects another."""
    state = transition.state
    options = state.options
    return (
        state.quorate
        and options.placement_strategy == "default"
        and not options.shutdown_lock
        and not state.unfencing_in_use
        and not _fences(state)
        and not any(node_faults.ATTRIBUTE in node.attributes for node in state.nodes)
        and not state.problems
        and not passing_moves.read(state.cib)
        and all(node.kind is NodeKind.CLUSTER and node.online and not node.unclean for node in state.nodes)
        and not any(rsc.removed for rsc in state.all_resources)
    )


def _fences(state: ClusterState) -> bool:
    return any(isinstance(request, FenceNode) for request in state.requests)


class _Configuration:
    """The configuration, divided into components (`crm.policy.related`).

    `plain`: no constraint names a template, which stands for all resources made from it.
    """

    def __init__(self, text: bytes) -> None:
        cib = xml.parse(text, comments=False)
        self.numbers = related(cib)
        self._cib = cib
        self._resources = list(cib.iterfind("configuration/resources/*"))
        self._always = {
            element
            for element in self._resources
            if element.tag == "template" or any(each.get("class") == "stonith" for each in element.iter("primitive"))
        }
        self._constraints = [(each, _named(each)) for each in cib.iterfind("configuration/constraints/*")]
        known = {
            each.get("id") for element in self._resources if element.tag != "template" for each in element.iter("*")
        }
        self.plain = all(named <= known for _, named in self._constraints)

    def part(self, names: set[str]) -> tuple[bytes, frozenset[bytes]]:
        """Return a CIB without status that has these resources, their components and the fence devices; and the names
        of its resources.
        """
        wanted = {self.numbers[name] for name in names}
        resources = [
            element
            for element in self._resources
            if element in self._always or self.numbers.get(str(element.get("id"))) in wanted
        ]
        kept = {str(each.get("id")) for element in resources for each in element.iter("primitive", "group")}
        constraints = [element for element, named in self._constraints if named & kept]
        root = etree.Element("cib", {str(name): str(value) for name, value in self._cib.attrib.items()})
        configuration = etree.SubElement(root, "configuration")
        for section in self._cib.iterfind("configuration/*"):
            if section.tag in ("resources", "constraints"):
                holder = etree.SubElement(configuration, section.tag)
                holder.extend(deepcopy(each) for each in (resources if section.tag == "resources" else constraints))
            else:
                configuration.append(deepcopy(section))
        etree.SubElement(root, "status")
        return xml.to_bytes(root), frozenset(name.encode() for name in kept)


def _named(constraint: _Element) -> set[str]:
    named = {constraint.get(key) for key in ("rsc", "with-rsc", "first", "then")}
    return {name for name in (*named, *(each.get("id") for each in constraint.iter("resource_ref"))) if name}


def _steady(before: bytes) -> bytes:
    """Return the text before the first node state, without the attributes that every change updates."""
    end = before.find(b">", before.find(b"<cib ")) + 1
    return _VOLATILE.sub(b"", before[:end]) + before[end:]


def _states_now(base: _Base, document: bytes) -> list[bytes] | None:
    """Return the node states of a document; None when anything else has changed.

    Unchanged states are the same objects as in `base`.
    """
    at = document.find(_BEGIN, max(0, document.find(b"<status")))
    if at < 0 or _steady(document[:at]) != base.around[0]:
        return None
    found = []
    for before, gap in zip(base.states, base.around[1:], strict=True):
        text = before
        if not document.startswith(before, at):
            text = document[at : document.find(_END, at) + len(_END)]
            if not text.startswith(_BEGIN) or text.count(_BEGIN) != 1 or b"<!" in text or b"<?" in text:
                return None
        found.append(text)
        at += len(text)
        if not document.startswith(gap, at):
            return None
        at += len(gap)
    return found if at == len(document) else None


def _touched(base: list[bytes], states: list[bytes]) -> set[bytes] | None:
    """Return the resources with new histories or fail counts; None when anything else in a node state has changed."""
    touched: set[bytes] = set()
    for before, now in zip(base, states, strict=True):
        if now is not before:
            old, new = _State.of(before), _State.of(now)
            if old.frame != new.frame or not (old.clear and new.clear):
                return None
            touched |= _changed(old.histories, new.histories) | _changed(old.counts, new.counts)
    return touched


def _changed(before: Mapping[bytes, object], now: Mapping[bytes, object]) -> set[bytes]:
    return {name for name in before.keys() | now.keys() if before.get(name) != now.get(name)}


def _state_text(text: bytes, wanted: frozenset[bytes]) -> bytes | None:
    """Return the node's state with only these resources; None when one of them has two histories, which cannot
    be used.
    """
    first = text.find(_BEGIN_HISTORY)
    if first < 0:
        return text
    histories = []
    for name in sorted(wanted):
        begin = _BEGIN_HISTORY + name + b'"'
        at = text.find(begin, first)
        if at < 0:
            continue
        match = _HISTORY.match(text, at)
        if match is None or text.find(begin, match.end()) >= 0:
            return None
        histories.append(match[0])
    return text[:first] + b"".join(histories) + text[text.rfind(b"</lrm_resources>") :]


def _holds_beside_others(transition: Transition) -> bool:
    """Return whether every resource stays where it is, for a reason that does not depend on the load of the nodes."""
    state, assignment = transition.state, transition.assignment
    if _fences(state) or any(action.task in ("stonith", "do_shutdown") for action in transition.synapses):
        return False
    for rsc in state.all_resources:
        if not isinstance(rsc, Primitive | Group):
            return False
        if isinstance(rsc, Group):
            continue
        node, active = assignment.node[rsc.index], rsc.active_nodes
        if node is None or list(active) != [node]:
            return False
        table = assignment.tables[rsc.index]
        here, others = table.get(node, 0), [score for other, score in table.items() if other is not node]
        if not (here > max(others, default=here - 1) or (here > 0 and here >= max(others, default=here))):
            return False
    return True
