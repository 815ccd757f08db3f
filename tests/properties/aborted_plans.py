"""A cluster in which every plan is aborted after its first start, stop, promotion, demotion, migration or shutdown.

Each resource has a speed, and the fastest action that is ready wins. So a slow stop is overtaken by all that does not
wait for it. Every action succeeds, and the copies of replicated data are always current.
"""

import random

from shipped_sites import FOLLOWS

from agents.common.formats.replication_record import PROPERTY, ReplicationRecord
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.lifecycle import resource_in
from crm.cib import nvpairs
from crm.forecast.rehearsal.fault_simulation import fail
from crm.policy.agent_values.effects import Effects
from crm.policy.inject import OperationSpec, child
from crm.policy.model import Clone, Primitive
from crm.policy.replicas import records
from crm.policy.schedule import schedule
from crm.policy.simulate import StatusSection, execute

MAX_PLANS = 200
RETURN_S = 16 * 60
"""The longest wait is that of a service whose new attempt would move its database."""
_CHANGES = ("start", "stop", "promote", "demote", "migrate_to", "migrate_from", "do_shutdown", "stonith")


def _is_change(action):
    return action.task in _CHANGES and not action.pseudo


class AbortingCluster:
    """The seeds 2n and 2n + 1 have opposite speeds, so each race of two resources ends both ways."""

    def __init__(self, cib, seed):
        self.cib, self.seed, self.now, self.log = cib, seed, 1_700_000_000, []
        for name in cib.xpath("//rsc_ticket/@ticket"):
            child(child(cib.find("status"), "tickets"), "ticket_state", id=name, granted="true")

    def settle(self, goal):
        """Plan until nothing is left to do. No stop may be blocked then."""
        self.log.append(f"--- {goal}")
        for _ in range(MAX_PLANS):
            self.now += 1
            transition = schedule(self.cib, self.now, masked=False)
            self.state = transition.state
            self.check(all(len(self.primaries(each)) <= 1 for each in self.promotable()), "two primaries")
            if not self._step(transition):
                due = [each for each in transition.plan.actions if _is_change(each) and not each.optional]
                self.check(not [each for each in due if each.task not in ("start", "promote")], f"blocked: {due}")
                return
        self.check(False, "no rest")

    def check(self, holds, problem):
        assert holds, "\n".join((problem, *self.log[-40:]))

    def _step(self, transition):
        """Run one change, and the probes, monitors and notifications that wait for none."""
        inputs, done = dict(zip(transition.synapses, transition.inputs, strict=True)), set()
        while True:
            ready = [each for each in inputs if each not in done and done.issuperset(inputs[each])]
            if all(map(_is_change, ready)):
                break
            done.update(each for each in ready if not _is_change(each))
        if ready:
            done.add(winner := max(ready, key=self._speed))
            self.log.append(f"{winner.key} on {winner.node.name}")
            self.check(winner.task != "stonith", "fencing")
        transition.writer.inputs = [firsts if each in done else [each] for each, firsts in inputs.items()]
        execution = execute(self.cib, transition, self.now, realistic=True)
        Effects(self.state).follow(self.cib, transition, execution.executed)
        if ready and winner.rsc is not None and winner.rsc.top in self.promotable():
            self._replicate(winner)
        return execution.had_effect

    def _speed(self, action):
        name = action.rsc.config_id if action.rsc else ""
        return random.Random(f"{self.seed // 2} {name} {action.node.name}").random() * (-1) ** self.seed

    def _replicate(self, action):
        """Write what the agent of a current copy writes."""
        name, agent, node = action.rsc.config_id, action.rsc.agent, action.node.name
        score = (10000 if agent == records.DRBD else 1000) + (action.task == "promote")
        has_record = agent in (*records.KEEPERS, records.FOLDERS)
        values = {f"master-{name}": str(score), f"replication-{name}": "entitled" if has_record else "0"}
        self.set(node, dict.fromkeys(values) if action.task == "stop" else values)
        if has_record and action.task == "promote":
            others = tuple(each.name for each in self.state.nodes if each.name != node)
            record = ReplicationRecord("1", 1, self.now, node, others, synchronous=True).text()
            options = self.cib.find("configuration/crm_config")
            nvpairs.put(self.cib, options, "cluster_property_set", PROPERTY.format(name), record)

    def set(self, node, values):
        StatusSection(self.cib, self.now).set_attributes(node, self.state.nodes_by_name[node].id, values)

    def promotable(self):
        return [each for each in self.state.resources if isinstance(each, Clone) and each.promotable]

    def primaries(self, clone):
        return moves.active_on(self.state.by_id[clone.id], promoted=True)

    def members(self):
        return [node.name for node in self.state.nodes if node.online and not node.is_remote]

    def serve(self, goal):
        """Settle, and check that each service runs. A fence device may be banned from the last node."""
        self.settle(goal)
        leaves = [each for each in self.state.all_resources if isinstance(each, Primitive)]
        replicas = [part for each in self.state.resources for part in getattr(each, "replicas", ())]
        parts = {part for each in replicas for part in (each.ip, each.container, each.connection)}
        wanted = {each.config_id for each in leaves if each.standard != "stonith" and each not in parts}
        down = wanted - {each.config_id for each in leaves if each.active_nodes}
        down |= {each.id for each in self.promotable() if not self.primaries(each)}
        self.check(not down, f"down after {goal}: {sorted(down)}")

    def stop_and_start(self, name):
        nvpairs.put(self.cib, resource_in(self.cib, name), nvpairs.META, "target-role", "Stopped")
        self.settle(f"stop {name}")
        self.check(not any(leaf.active_nodes for leaf in self.state.by_id[name].leaves()), f"{name} runs on")
        nvpairs.take(nvpairs.pairs(resource_in(self.cib, name), nvpairs.META, "target-role"))
        self.serve(f"start {name}")

    def standby(self, node):
        self.set(node, {"standby": "on"})
        self.serve(f"standby {node}")
        self.check(not self.state.nodes_by_name[node].running, f"{node} is not empty")
        self.set(node, {"standby": None})
        self.serve(f"online {node}")

    def switch_over(self, clone):
        (node,) = set(self.members()).difference(self.primaries(clone))
        target = DocumentTarget(self.cib, check=False)
        moves.move(target, clone.id, node, promoted=True, may_stay=True)
        self.serve(f"switchover {clone.id}")
        self.check(list(self.primaries(clone)) == [node], f"{clone.id} has not switched")
        moves.clear(target, clone.id, node, promoted=True)
        self.serve("the end of the move")

    def shut_down(self, *nodes):
        staying = set(self.members()).difference(nodes)
        for node in nodes:
            self.set(node, {"shutdown": str(self.now)})
        (self.serve if staying else self.settle)(f"shutdown {' '.join(nodes)}")
        self.check(set(self.members()) == staying, "a node is still on")
        for node in nodes:
            state = self.cib.find(f"status/node_state[@uname='{node}']")
            state.attrib.update({"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"})
        self.serve("boot")

    def fail_everywhere(self, name):
        """Let the start of a primitive fail wherever it goes, until it is down. Then let some time pass."""

        def places():
            leaves = (each for each in self.state.all_resources if getattr(each, "config_id", "") == name)
            return [(leaf.id if leaf.unique else name, node.name) for leaf in leaves for node in leaf.active_nodes]

        for _ in self.members():
            for leaf, node in places():
                fail(self.cib, OperationSpec(leaf, "start", 0, node, 1), self.now)
                counts = {f"fail-count-{leaf}#start_0": "INFINITY", f"last-failure-{leaf}#start_0": str(self.now)}
                self.set(node, counts)
            self.settle(f"{name} has failed")
        self.check(not places(), f"{name} runs")
        self.now += RETURN_S
        self.serve(f"the failures of {name} have passed")

    def live(self):
        """Go through all goals."""
        self.serve("start")
        for clone in self.promotable():
            if clone.xml.get("description") != FOLLOWS:
                self.switch_over(clone)
        self.shut_down(*self.members())
        for name in self.cib.xpath("configuration/resources/*[not(@class='stonith')]/@id"):
            self.stop_and_start(name)
        self.standby(self._busiest())
        self.shut_down(self._busiest())

    def _busiest(self):
        return max(self.members(), key=lambda name: len(self.state.nodes_by_name[name].running))
