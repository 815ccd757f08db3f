"""Shows resources: lists, locations, histories, constraints, and reasons why they do not run."""

from typing import Final

from lxml import etree

from crm.admin.verbs import resources
from crm.admin.verbs.constraints import relations
from crm.admin.verbs.overview import xmlform
from crm.admin.verbs.times import moment
from crm.admin.verbs.values import base_name
from crm.admin.verbs.xmltext import around, element, escape
from crm.cib import xml
from crm.policy.model import Bundle, Clone, ClusterState, Primitive, Resource, Role
from crm.policy.render.status import status_lines
from crm.shell.tools import exits
from crm.shell.tools.command import Failure, Given
lazy from crm.shell.tools.cluster import Cluster


def as_text(found: etree._Element) -> str:
    return etree.tostring(found, pretty_print=True, encoding="unicode")


def show_list(cluster: Cluster, given: Given) -> int:
    state = resources.state_of(cluster)
    lines = status_lines(state)
    start = lines.index("  * Full List of Resources:")
    print("Full List of Resources:")
    print("\n".join(line[2:] for line in lines[start + 1 :]))
    given.answer(as_text(xmlform.resource_list(state)))
    return exits.OK


def show_ids(cluster: Cluster, given: Given) -> int:
    found = resources.state_of(cluster).all_resources
    names = [rsc.id for rsc in found if isinstance(rsc, Primitive)]
    for name in names:
        print(name)
    items = [element("item", {"name": "resource"}, escape(name, inside=True)) for name in names]
    given.answer(around("list", {"name": "resource names", "count": str(len(names))}, items))
    return exits.OK


_FLAGS: Final = ((0x02, "managed"), (0x10, "notify"), (0x20, "unique"), (0x80, "promotable"))
"""Bits of the flags in the number that Pacemaker prints for a resource. Only flags from the configuration are listed.
"""
_ALWAYS: Final = 0x10048100


def show_for_tests(cluster: Cluster, given: Given) -> int:
    """Print a line of fixed fields for each resource, as Pacemaker's test suite expects it.

    The fields are kind, ids, parent, agent, node, whether it needs quorum, and flags.
    """
    state = resources.state_of(cluster)
    for rsc in state.all_resources:
        parent = rsc.parent.id if rsc.parent is not None else "NA"
        agent = [rsc.xml.get(key) for key in ("provider", "class", "type")]
        provider, *kind = (agent[0] or "NA", *(each or "(null)" for each in agent[1:]))
        node = next((each.name for each in rsc.active_nodes), "NA")
        needs = "0" if agent[1] == "stonith" else "1"
        flags = _ALWAYS + sum(
            bit for bit, name in _FLAGS if getattr(rsc, name, False) or getattr(rsc.parent, name, False)
        )
        fields = (rsc.xml.tag, rsc.id, rsc.id, parent, provider, *kind, node, needs, str(flags), f"0x{flags:016x}")
        print("Resource:", *fields)
    for each in xml.elements(xml.section(state.cib, "constraints"), "rsc_colocation"):
        names = ("rsc", "with-rsc", "score", "rsc-role", "with-rsc-role")
        print("Constraint", each.tag, each.get("id"), *(each.get(name) or "NA" for name in names))
    return exits.OK


def locate(cluster: Cluster, given: Given) -> int:
    wanted = given.text("resource")
    found = resources.locate(cluster, wanted)
    nodes = [
        element("node", {"state": "promoted"} if each.promoted else {}, escape(each.node, inside=True))
        for each in found
    ]
    given.answer(around("nodes", {"resource": wanted}, nodes))
    if not found and given.form == "text":
        raise Failure(f"resource {wanted} is NOT running", exits.OK, plain=True)
    for place in found:
        role = " Promoted" if place.promoted else ""
        print(place.node if given.has("quiet") else f"resource {wanted} is running on: {place.node}{role}")
    return exits.OK


def show_xml(cluster: Cluster, given: Given) -> int:
    """Show the configuration of a resource; with `-q`, after expanding its template."""
    state = resources.state_of(cluster)
    rsc = resources.itself(state, given.text("resource"))
    found = rsc.xml if given.has("query-xml") else resources.configured(state, base_name(rsc.id))
    text = xml.to_text(found)
    if not given.has("quiet"):
        for leaf in () if isinstance(rsc, Clone | Bundle) else rsc.leaves():
            print(_line(leaf))
        print("Resource XML:")
    print(text, end="")
    shown = as_text(xmlform.resource(rsc)).rstrip("\n").replace("\n", "\n    ")
    given.answer(f"<resource_config>\n    {shown}\n    <xml><![CDATA[{text}]]></xml>\n  </resource_config>")
    return exits.OK


def _line(rsc: Primitive) -> str:
    nodes = " ".join(node.name for node in rsc.active_nodes)
    word = "Started" if rsc.active_nodes else "Stopped"
    role = {Role.PROMOTED: "Promoted", Role.UNPROMOTED: "Unpromoted"}.get(rsc.role, word)
    return f"{rsc.id}\t({rsc.agent}):\t {role} {nodes}".rstrip()


def show_operations(cluster: Cluster, given: Given) -> int:
    """Show the recorded operations of all resources and nodes, or only those of the given resource or node."""
    state = resources.state_of(cluster)
    found = list(resources.history(state, given.text("resource"), _node(state, given) or ""))
    answers = []
    for each in found:
        print(each)
        fields = {"op": each.key, "node": each.node, "call": each.call, "rc": each.rc, "status": each.status}
        fields |= {"rsc": each.resource, "agent": each.agent}
        if each.changed_s is not None:
            fields["last-rc-change"] = moment(each.changed_s)
        answers.append(element("operation", {**fields, "exec-time": str(each.run_ms)}))
    if answers:  # the documented form has no empty list
        given.answer(around("operations", {}, answers))
    return exits.OK


def show_relations(cluster: Cluster, given: Given) -> int:
    """Show the constraints of a resource (`--constraints`), or of all that it is colocated with (`--stack`)."""
    state, wanted = resources.state_of(cluster), given.text("resource")
    how = {"deep": given.has("stack", "recursive"), "alone": given.has("force")}
    for line in relations.lines(state, wanted, **how):
        print(line)
    found = relations.relations(state, wanted, **how)
    given.answer(around("constraints", {}, [element(each.tag, dict(each.attributes)) for each in found if each.tag]))
    return exits.OK


def why(cluster: Cluster, given: Given) -> int:
    """Explain why a resource does not run. If none is named, explain this for all resources that do not run."""
    state = resources.state_of(cluster)
    node = _node(state, given)
    if given.form == "xml":
        return _why_as_xml(state, node, given)
    for text in resources.why(cluster, given.get("resource"), node):
        print(text)
    return exits.OK


def _node(state: ClusterState, given: Given) -> str | None:
    return resources.find_node(state, given.text("node")).name if given.has("node") else None


def _why_as_xml(state: ClusterState, node: str | None, given: Given) -> int:
    """Show what Pacemaker's XML can express: whether a resource runs, and which setting prevents it."""

    def runs(rsc: Resource) -> str:
        return "true" if any(node in (None, place.node) for place in resources.places(rsc)) else "false"

    if given.has("resource"):
        rsc = resources.find(state, given.text("resource"))
        where = {"running": runs(rsc)} if node is None else {"running_on": node} if runs(rsc) == "true" else {}
        given.answer(around("reason", where, [_check(rsc)]))
        return exits.OK
    host = {} if node is None else {"host": node}
    found = state.resources if node is None else resources.find_node(state, node).running
    each = [around("resource", {"id": rsc.id, "running": runs(rsc), **host}, [_check(rsc.top)]) for rsc in found]
    given.answer(around("reason", {}, [around("resources", {}, each)]))
    return exits.OK


def _check(rsc: Resource) -> str:
    role = (rsc.meta.get("target-role") or "").lower()
    fields = {"id": rsc.id}
    if role in ("stopped", "slave", "unpromoted"):
        fields["remain_stopped" if role == "stopped" else "promotable"] = "true" if role == "stopped" else "false"
    if not rsc.managed:
        fields["unmanaged"] = "true"
    return element("check", fields)
