"""`--digests`: shows the digests that reveal changed parameters."""

from crm.admin.verbs.resources import find, find_node, state_of
from crm.admin.verbs.xmltext import around, element
from crm.cib.digest import TIMEOUT, digested_parameters, only, operation_digest, without
from crm.policy.model import ClusterState, HistoryEntry, Node, Primitive
from crm.shell.tools import exits
from crm.shell.tools.cluster import Cluster, milliseconds
from crm.shell.tools.command import Failure, Given, usage
from crm.shell.tools.resources.by_hand import overrides


def show(cluster: Cluster, given: Given) -> int:
    """Show the digests of a start on a node with the current parameters.

    The history on that node says which parameters are private or reloadable.
    """
    if not given.has("node"):
        usage("Must supply a node name with -N")
    state = state_of(cluster)
    rsc = find(state, given.text("resource"))
    if not isinstance(rsc, Primitive):
        raise Failure("", exits.UNIMPLEMENTED)
    node = find_node(state, given.text("node"))
    changed = overrides(given, "")
    interval_ms = milliseconds(f"{changed.get('CRM_meta_interval', '0')}ms", "CRM_meta_interval")
    parameters = digested_parameters({**state.operations.parameters(rsc, node), **changed}, interval_ms)
    entry = _entry(state, rsc, node)
    private = (entry.xml.get("op-secure-params") or "").split() if entry is not None else []
    found = [("all", "all", parameters), ("nonprivate", "non-private", without(parameters, (*private, TIMEOUT)))]
    if entry is not None and entry.xml.get("op-restart-digest") is not None:
        restart = (entry.xml.get("op-force-restart") or "").split()
        found.append(("nonreloadable", "non-reloadable", only(parameters, restart)))
    answers = []
    for kind, words, which in found:
        digest = operation_digest(which)
        print(f"{digest} ({words} parameters)")
        answers.append(around("digest", {"type": kind, "hash": digest}, [element("parameters", dict(which))]))
    head = {"resource": rsc.id, "node": node.name, "task": "start", "interval": f"{interval_ms}ms"}
    given.answer(around("digests", head, answers))
    return exits.OK


def _entry(state: ClusterState, rsc: Primitive, node: Node) -> HistoryEntry | None:
    """Return the newest history entry with digests, of a start, a promotion or a migration."""
    history = rsc.history.get(node)
    found = [] if history is None else [each for each in history.entries if each.interval_ms == 0]
    return next((each for each in reversed(found) if each.xml.get("op-digest") is not None), None)
