"""Applies random events to any CIB, one after the other, all from one random source.

`Events(cib, source).happen(now)` changes the CIB in place and returns a short description: nodes are lost, leave, come
back, go into standby or maintenance; operations fail or are under way; attributes, promotion scores and tickets change;
an administrator edits the configuration.
"""

import random
from collections.abc import Callable

from lxml import etree
from lxml.etree import _Element

from crm.policy import inject
from crm.policy.inject import NO_UUID

_META = (
    ("target-role", "Stopped"),
    ("target-role", "Started"),
    ("target-role", "Unpromoted"),
    ("is-managed", "false"),
    ("is-managed", "true"),
    ("maintenance", "true"),
    ("maintenance", "false"),
    ("resource-stickiness", "100"),
    ("resource-stickiness", "0"),
)


def set_pair(owner: _Element, tag: str, name: str, value: str | None) -> None:
    """Give an element an nvpair in its first set of that kind, or take it away."""
    identity = str(owner.get("id"))
    block = owner.find(tag)
    if block is None:
        block = etree.Element(tag, id=f"{identity}-{tag}")
        owner.insert(0, block)
    pair = next((p for p in block.iterchildren("nvpair") if p.get("name") == name), None)
    if value is None:
        if pair is not None:
            block.remove(pair)
        return
    if pair is None:
        pair = etree.SubElement(block, "nvpair", id=f"{block.get('id')}-{name}", name=name)
    pair.set("value", value)


class Events:
    def __init__(self, cib: _Element, source: random.Random) -> None:
        self.cib = cib
        self.random = source
        self.counter = 0
        self.kinds: list[tuple[int, Callable[[int], str]]] = [
            (2, self._lose_node),
            (3, self._node_up),
            (1, self._shut_down),
            (1, self._standby),
            (1, self._node_maintenance),
            (4, self.fail_monitor),
            (2, self._fail_last),
            (1, self._under_way),
            (2, self._set_meta),
            (1, self._change_parameter),
            (1, self._remove),
            (1, self._change_constraints),
            (1, self._prefer),
            (1, self._change_attribute),
            (1, self._promotion),
            (1, self._ticket),
            (1, self._clean_up),
        ]

    def happen(self, now: int) -> str:
        weights = [weight for weight, _ in self.kinds]
        return self.random.choices([kind for _, kind in self.kinds], weights)[0](now)

    # --- what there is ------------------------------------------------------------------------------------------------

    def _members(self) -> list[_Element]:
        names = {e.get("uname") for e in self.cib.iterfind("configuration/nodes/node") if e.get("type") != "remote"}
        return [e for e in self.cib.iterfind("status/node_state") if e.get("uname") in names]

    def _up(self) -> list[_Element]:
        return [e for e in self._members() if e.get("in_ccm") == "true" and e.get("expected") == "member"]

    def _any_resource(self) -> _Element | None:
        found = [e for e in self.cib.iterfind("configuration/resources/*") if e.tag != "template"]
        return self.random.choice(found) if found else None

    def _attributes(self, state: _Element) -> _Element:
        identity = str(state.get("id"))
        attributes = inject.child(state, "transient_attributes", id=identity)
        return inject.child(attributes, "instance_attributes", id=f"status-{identity}")

    def _set_transient(self, state: _Element, name: str, value: str) -> None:
        block = self._attributes(state)
        pair = next((p for p in block.iterchildren("nvpair") if p.get("name") == name), None)
        if pair is None:
            pair = etree.SubElement(block, "nvpair", id=f"{block.get('id')}-{name}", name=name)
        pair.set("value", value)

    # --- nodes --------------------------------------------------------------------------------------------------------

    def _lose_node(self, now: int) -> str:
        up = self._up()
        return inject.node_fail(self.cib, str(self.random.choice(up).get("uname"))) if len(up) > 1 else "nothing"

    def _node_up(self, now: int) -> str:
        down = [e for e in self._members() if e.get("expected") == "down"]
        return inject.node_up(self.cib, str(self.random.choice(down).get("uname"))) if down else "nothing"

    def _shut_down(self, now: int) -> str:
        up = self._up()
        if len(up) < 2:
            return "nothing"
        state = self.random.choice(up)
        self._set_transient(state, "shutdown", str(now))
        return f"shut down {state.get('uname')}"

    def _standby(self, now: int) -> str:
        return self._toggle_node("standby", "on")

    def _node_maintenance(self, now: int) -> str:
        return self._toggle_node("maintenance", "true")

    def _toggle_node(self, name: str, value: str) -> str:
        node = self.random.choice(list(self.cib.iterfind("configuration/nodes/node")))
        on = any(p.get("name") == name for p in node.iterfind("instance_attributes/nvpair"))
        set_pair(node, "instance_attributes", name, None if on else value)
        return f"{node.get('uname')} {'leaves' if on else 'enters'} {name}"

    def _change_attribute(self, now: int) -> str:
        up = self._up()
        if not up:
            return "nothing"
        state, value = self.random.choice(up), self.random.choice(("0", "1", "1000"))
        self._set_transient(state, "pingd", value)
        return f"pingd={value} on {state.get('uname')}"

    # --- operations ---------------------------------------------------------------------------------------------------

    def _histories(self) -> list[tuple[_Element, _Element]]:
        """Return each resource history of an online node, with its node_state."""
        return [
            (state, history)
            for state in self.cib.iterfind("status/node_state")
            if state.get("in_ccm") != "false"
            for history in state.iterfind("lrm/lrm_resources/lrm_resource")
            if len(history)
        ]

    def fail_monitor(self, now: int) -> str:
        """Let the newest recurring monitor of a running resource fail."""
        found = [
            (state, history, entry)
            for state, history in self._histories()
            for entry in history
            if entry.get("operation") == "monitor" and entry.get("interval") not in (None, "0")
        ]
        if not found:
            return "nothing"
        state, history, entry = self.random.choice(found)
        return self._fail(state, history, entry, self.random.choice((1, 1, 7, 8, 9)), now)

    def _fail_last(self, now: int) -> str:
        """Turn the last start, stop, promotion or probe into a failure."""
        found = [
            (state, history, entry)
            for state, history in self._histories()
            for entry in history
            if (entry.get("id") or "").endswith("_last_0")
        ]
        if not found:
            return "nothing"
        state, history, entry = self.random.choice(found)
        return self._fail(state, history, entry, self.random.choice((1, 1, 5)), now)

    def _fail(self, state: _Element, history: _Element, entry: _Element, rc: int, now: int) -> str:
        name, task, interval = str(history.get("id")), str(entry.get("operation")), int(entry.get("interval") or 0)
        if (entry.get("transition-key") or "0:0:0:0").split(":")[2] == str(rc):
            rc = 1
        inject.count_failure(state, name, task, interval, now)
        call = max(int(e.get("call-id") or 0) for e in history) + 1
        for old in list(history):
            if (old.get("id") or "").endswith("_last_failure_0"):
                history.remove(old)
        failure = etree.SubElement(history, "lrm_rsc_op", dict(entry.attrib))
        magic = f"0:{rc};{entry.get('transition-key')}"
        changes = {"id": f"{name}_last_failure_0", "rc-code": str(rc), "call-id": str(call), "transition-magic": magic}
        for key, value in {**changes, "last-rc-change": str(now)}.items():
            failure.set(key, value)
        return f"{task} of {name} on {state.get('uname')} fails with {rc}"

    def _under_way(self, now: int) -> str:
        """Add a pending start."""
        found = [(state, history) for state, history in self._histories() if _is_inactive(history)]
        if not found:
            return "nothing"
        state, history = self.random.choice(found)
        name = str(history.get("id"))
        values = {
            "id": f"{name}_last_0",
            "operation_key": f"{name}_start_0",
            "operation": "start",
            "crm_feature_set": "3.20.5",
            "transition-key": f"3:9:0:{NO_UUID}",
            "transition-magic": f"-1:193;3:9:0:{NO_UUID}",
            "call-id": "-1",
            "rc-code": "193",
            "op-status": "-1",
            "interval": "0",
            "last-rc-change": str(now),
            "on_node": str(state.get("uname")),
        }
        for old in list(history):
            history.remove(old)
        etree.SubElement(history, "lrm_rsc_op", values)
        return f"start of {name} on {state.get('uname')} is under way"

    def _clean_up(self, now: int) -> str:
        for pair in list(self.cib.iterfind("status//transient_attributes//nvpair")):
            parent = pair.getparent()
            if (pair.get("name") or "").startswith(("fail-count-", "last-failure-")) and parent is not None:
                parent.remove(pair)
        for entry in list(self.cib.iterfind("status//lrm_rsc_op")):
            parent = entry.getparent()
            if (entry.get("id") or "").endswith("_last_failure_0") and parent is not None:
                parent.remove(entry)
        return "all failures are cleaned up"

    # --- roles and tickets --------------------------------------------------------------------------------------------

    def _promotion(self, now: int) -> str:
        up = self._up()
        names = [str(e.get("id")) for e in self.cib.iterfind("configuration/resources//primitive[@type='Stateful']")]
        if not up or not names:
            return "nothing"
        state, name = self.random.choice(up), self.random.choice(names)
        value = self.random.choice(("5", "10", "100", "-INFINITY"))
        self._set_transient(state, f"master-{name}", value)
        return f"promotion score {value} of {name} on {state.get('uname')}"

    def _ticket(self, now: int) -> str:
        names = sorted({str(e.get("ticket")) for e in self.cib.iterfind("configuration/constraints/rsc_ticket")})
        if not names:
            return "nothing"
        attribute, value = self.random.choice(
            (("granted", "true"), ("granted", "true"), ("granted", "false"), ("standby", "true"), ("standby", "false"))
        )
        return inject.ticket(self.cib, self.random.choice(names), attribute, value)

    # --- the administrator --------------------------------------------------------------------------------------------

    def _set_meta(self, now: int) -> str:
        rsc = self._any_resource()
        if rsc is None:
            return "nothing"
        name, value = self.random.choice(_META)
        set_pair(rsc, "meta_attributes", name, value)
        return f"{name}={value} on {rsc.get('id')}"

    def _change_parameter(self, now: int) -> str:
        pairs = list(self.cib.iterfind("configuration/resources//instance_attributes/nvpair"))
        if not pairs:
            return "nothing"
        pair = self.random.choice(pairs)
        pair.set("value", str(now))
        return f"parameter {pair.get('id')} changed"

    def _remove(self, now: int) -> str:
        """Remove a resource and all references to it from the configuration, even if it runs."""
        rsc = self._any_resource()
        if rsc is None:
            return "nothing"
        gone = {str(e.get("id")) for e in rsc.iter("primitive", "group", "clone", "bundle")}
        parent = rsc.getparent()
        assert parent is not None
        parent.remove(rsc)
        for constraint in list(self._constraints()):
            named = {constraint.get(a) for a in ("rsc", "with-rsc", "first", "then")}
            named |= {e.get("id") for e in constraint.iter("resource_ref")}
            if named & gone:
                self._constraints().remove(constraint)
        return f"{rsc.get('id')} removed"

    def _constraints(self) -> _Element:
        return inject.child(inject.child(self.cib, "configuration"), "constraints")

    def _change_constraints(self, now: int) -> str:
        constraints = list(self._constraints())
        if not constraints:
            return "nothing"
        constraint = self.random.choice(constraints)
        self._constraints().remove(constraint)
        return f"constraint {constraint.get('id')} removed"

    def _prefer(self, now: int) -> str:
        """Add the constraint of `crm resource move` or `ban`."""
        rsc, nodes = self._any_resource(), list(self.cib.iterfind("configuration/nodes/node"))
        if rsc is None or rsc.get("class") == "stonith":
            return "nothing"
        self.counter += 1
        node, score = str(self.random.choice(nodes).get("uname")), self.random.choice(("INFINITY", "-INFINITY"))
        values = {"id": f"cli-{self.counter}-{now}", "rsc": str(rsc.get("id")), "node": node, "score": score}
        etree.SubElement(self._constraints(), "rsc_location", values)
        return f"{rsc.get('id')} {'prefers' if score == 'INFINITY' else 'avoids'} {node}"


def _is_inactive(history: _Element) -> bool:
    """Return whether a history has only stops, and probes that found nothing."""
    return all(
        entry.get("operation") == "stop" or (entry.get("operation") == "monitor" and entry.get("rc-code") == "7")
        for entry in history
    )
