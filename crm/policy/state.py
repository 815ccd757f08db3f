"""Reads the state of the cluster from a CIB. This is the first stage of the policy engine.

Theory of operation. `unpack` reads the options, the nodes and the resources. Then it reads the status section, which
has the state of each resource and the failures. Later stages do not change the result. Nothing here raises on bad
input: what cannot be used is left out and reported in `ClusterState.problems`. The CIB itself does not change.

Spec: Order of work.
"""

from collections.abc import Mapping

from lxml.etree import _Element

from crm.cib import settings
from crm.cib.dates import EARLIEST, LATEST, parse_date
from crm.cib.nvpairs import META
from crm.policy.configuration import Configuration
from crm.policy.digests import DigestStore
from crm.policy.history.attempts import missing_machines, prolong_failures
from crm.policy.history.dependency_outages import excuse_failures, postponed_retries, tolerated_checks
from crm.policy.history.reader import Reader
from crm.policy.history.unpack import read_status
from crm.policy.model import ClusterState, Primitive, Resource
from crm.policy.nodes import read_nodes
from crm.policy.opconfig import Operations
from crm.policy.options import is_quorate, read_options
from crm.policy.renamed_services import spare_former_instances
from crm.policy.resources.unpack import Builder
from crm.policy.tags import read_tags
from crm.policy.tickets import apply_tickets
from crm.policy.values import parse_integer


def effective_now(cib: _Element, argument: str | None, wall_clock: int) -> tuple[int, str]:
    """Return the time to schedule for, in seconds since 1970, and its source.

    The source is `argument`, `execution-date` or `clock`.
    """
    if argument is not None:
        given = parse_date(argument, wall_clock)
        if given is not None:
            return given, "argument"
    recorded = parse_integer(cib.get("execution-date"))
    if recorded is not None:
        return recorded, "execution-date"
    return wall_clock, "clock"


def unpack(cib: _Element, now: int, masked: bool = True, given_up: frozenset[str] | None = None) -> ClusterState:
    """Return the state of the cluster that a CIB describes, at the time `now` (seconds since 1970).

    `masked`: private parameters may be hidden, as in a file for others. `given_up`: remote nodes whose connection
    cannot be restored or kept (`history.guests`, `history.removed_remotes`).
    """
    given_up = given_up or frozenset()
    now = max(EARLIEST, min(LATEST, now))
    state = _unpack(cib, now, masked, given_up, frozenset(), {}, frozenset())
    # These are known only after all histories were read, and they change how those are read.
    missing, tolerated, postponed = missing_machines(state), tolerated_checks(state), postponed_retries(state)
    if missing or tolerated or postponed:
        state = _unpack(cib, now, masked, given_up, missing, tolerated, postponed)
    if apply_tickets(state):
        state.before_tickets = _unpack(cib, now, masked, given_up, missing, tolerated, postponed)
    spare_former_instances(state)
    return state


def _unpack(
    cib: _Element,
    now: int,
    masked: bool,
    given_up: frozenset[str],
    missing: frozenset[str],
    tolerated: Mapping[str, int],
    postponed: frozenset[tuple[str, str]],
) -> ClusterState:
    config = Configuration(cib, now)
    quorate = is_quorate(config)
    state = ClusterState(
        cib=cib,
        now=now,
        options=read_options(config, quorate),
        quorate=quorate,
        nodes=[],
        resources=[],
        all_resources=[],
        tags=read_tags(config),
        templates={},
        tickets={},
        requests=[],
        failed_ops=[],
        lrm=[],
        problems=config.problems,
        config=config,
        operations=Operations(config),
        recheck_candidates=config.changes,
        given_up=given_up,
        tolerated=tolerated,
        postponed=postponed,
    )
    config.changes.extend(filter(None, tolerated.values()))
    config.check_dates()
    state.digests = DigestStore(state, masked)
    state.has_fence_device = state.options.have_watchdog or _has_fence_device(state)
    state.unfencing_in_use = _unfencing_in_use(state)
    read_nodes(state)
    builder = Builder(state)
    builder.unpack()
    prolong_failures(state, missing)
    status = config.status()
    reader = read_status(state, builder, status) if status is not None else None
    _number(state)
    if reader is not None:
        _finish(state, reader)
    return state


def _has_fence_device(state: ClusterState) -> bool:
    section = state.config.section("resources")
    if section is None:
        return False
    return any(element.get("class", "").lower() == "stonith" for element in section.iter("primitive", "template"))


def _unfencing_in_use(state: ClusterState) -> bool:
    """Return whether a `provides` or `requires` has the value `unfencing` (spec: Cluster options)."""
    reader = settings.Reader(state.cib, state.now)
    for name in ("resources", "rsc_defaults"):
        if "unfencing" in reader.possible(state.config.section(name), META, "provides", "requires"):
            return True
    return False


def _number(state: ClusterState) -> None:
    """Set the `index` of each node and resource. Later stages use it as the position in their lists."""
    for index, node in enumerate(state.nodes):
        node.index = index
    found: list[Resource] = []

    def add(rsc: Resource) -> None:
        rsc.index = len(found)
        found.append(rsc)
        for child in rsc.children:
            add(child)

    for rsc in state.resources:
        add(rsc)
    state.all_resources = found


def _finish(state: ClusterState, reader: Reader) -> None:
    """Store the histories in the order of the nodes, and the fail counts that are still in effect."""
    for node in state.nodes:
        state.lrm += reader.lrm.get(node, ())
    counts = reader.fail_counts
    named = [node for node in state.nodes if any(name.startswith("fail-count-") for name in node.attributes)]
    for rsc in state.all_resources:
        if isinstance(rsc, Primitive):
            for node in named:
                count = counts.effective(rsc, node)
                if count > 0:
                    rsc.fail_counts[node] = count
    excuse_failures(state, counts)
