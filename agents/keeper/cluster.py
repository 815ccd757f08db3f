"""Reads and writes the record and the node attributes of one database, through the local API.

The command-line tools cannot replace a value only if it is unchanged, and each call would start a process.
"""

import json
import math
from collections.abc import Mapping
from contextlib import suppress
from functools import cached_property, lru_cache
from pathlib import Path
from typing import Any, Final, NamedTuple
from xml.etree import ElementTree

from agents.common.formats import replication_lag, replication_record, server_silence
from agents.common.formats.replica_status import ATTRIBUTE as SIGHT
from agents.common.formats.replication_record import Condition, ReplicationRecord
from agents.common.formats.server_silence import ServerSilence
from agents.common.ipc import errors
from agents.common.ipc.client import Client, Question
from agents.common.ipc.errors import ApiError
from agents.keeper import facts, links, rules
from agents.keeper.account import privileged
from agents.keeper.clock import Clock
from agents.keeper.facts import Report
from agents.keeper.parameters import CommonParameters
from agents.sdk import AgentFailure

TIMEOUT_S: Final = 10.0
LINKS_S: Final = 1.0
"""Time between two questions about the links, if there are several."""
RULES_S: Final = 5.0
"""A rule about the time can begin or end a maintenance. The keeper notices that within this time."""


class NotNow(AgentFailure):
    """The cluster does not answer, or cannot agree on a change at present."""


class NoQuorum(NotNow):
    """It is of no use to wait for this: the cluster wants to stop the resources of this node."""


class Breach(NotNow):
    """A keeper was about to store a record that breaks the invariant. That is a fault of Vigil. Nothing is stored."""


class Replaying(NotNow):
    """A server works on its log. That may take hours, and is no failure."""


class Outpaced(Replaying):
    """Another copy is ready for the promotion. The cluster can turn to it only when this action has ended."""


class Unsaved(NotNow):
    """A change is in effect, but some members cannot save it. `details`: those of `errors.UNSAVED`."""

    def __init__(self, message: str, details: Mapping[str, Any]) -> None:
        super().__init__(message)
        self.details = details


class View(NamedTuple):
    """The cluster at one moment. `version`: that of the CIB. `own`: the transient attributes of this node.

    `doubtful`: the record comes from a backup. `restored`: the nodes that `crm database restore` has named.
    `maintenance`: the cluster leaves the database alone on this node. `void`: the CIB has no record, or one from before
    the resource was removed. `values`: the transient attributes of each node that have the resource in their name.
    """

    nodes: tuple[str, ...]
    present: frozenset[str]
    stored: ReplicationRecord | None
    version: str
    reports: Mapping[str, Report]
    own: Mapping[str, str]
    doubtful: bool = False
    restored: frozenset[str] = frozenset()
    maintenance: bool = False
    void: bool = False
    values: Mapping[str, Mapping[str, str]] = {}


class Cluster:
    """Each method can raise NotNow.

    `stamp` is the same for two views that differ in nothing that a keeper acts on. It is empty if the daemon has not
    answered.
    """

    def __init__(self, given: CommonParameters, client: Client | None = None, clock: Clock | None = None) -> None:
        self.stamp = ""
        self._clock = clock or Clock()
        self._given = given
        self._client = client or Client(timeout_s=TIMEOUT_S)
        self._property = replication_record.PROPERTY.format(given.instance)
        self._set = replication_record.PROPERTY_SET.format(given.instance)
        self._report = f"{given.instance}-report"
        self._maintenance = ("", 0.0), False
        self._links, self._links_due_s = links.Links(), 0.0
        self._known_hosts: links.Hosts | None = None

    def view(self) -> View:
        self.stamp = ""
        answer, self._known_hosts = self._call("keeper.view", resource=self._given.instance), None
        membership, values, version = answer["membership"], answer["values"], answer["version"]
        text = _value_in(answer["xml"], self._set, self._property)
        name = replication_record.TAKE_OVER.format(self._given.instance)
        restored = frozenset(
            node for node in membership["group"] if values.get(node, {}).get(name) == replication_record.RESTORE
        )
        stored, doubtful = replication_record.parse(text), replication_record.DOUBTFUL in text.split()
        texts = {node: values.get(node, {}).get(self._report, "") for node in membership["group"]}
        reports = {node: report for node, text in texts.items() if (report := facts.parse_report(text))}
        own = values.get(self._given.node, {})
        view = View(_nodes(membership), frozenset(texts), stored, version, reports, own, doubtful, restored)
        void = stored is None or replication_record.VOID in text.split()
        maintenance = self._is_in_maintenance(version)
        self.stamp = answer["stamp"]
        return view._replace(maintenance=maintenance, void=void, values=values)

    def await_change(self) -> Question:
        """Return a request that ends as soon as the last view is outdated, or the daemon has ended."""
        known = {"stamp": self.stamp, "maintenance": self._maintenance[1]}
        try:
            with privileged():
                return self._client.ask_aside("keeper.await", resource=self._given.instance, **known)
        except ApiError as error:
            raise NotNow(error.message) from None

    @property
    def links_due_s(self) -> float:
        """The time of the next question about the links. No event tells that one of several links is cut."""
        return self._links_due_s if any(len(each) > 1 for each in self._hosts().values()) else math.inf

    def has_other_links(self) -> bool:
        """Return whether a link was cut or repaired since the last `usable_addresses`."""
        before = self.cut_addresses()
        self.usable_addresses()
        return before != self.cut_addresses()

    def _is_in_maintenance(self, version: str) -> bool:
        occasion = version.rpartition(".")[0], self._clock.steady_s() // RULES_S
        if occasion != self._maintenance[0]:
            self._maintenance = occasion, self._call("maintenance.holds", resource=self._given.instance)["holds"]
        return self._maintenance[1]

    def addresses(self) -> dict[str, str]:
        """Return the address for replication of each node: the one on the best link that works."""
        return {node: found[0] for node, found in self.usable_addresses().items()}

    def usable_addresses(self) -> dict[str, list[str]]:
        """Return the addresses at which each node can be reached now, the best first."""
        hosts, now_s = self._hosts(), self._clock.steady_s()
        if now_s >= self.links_due_s:
            self._links_due_s = now_s + LINKS_S
            with suppress(NotNow):  # The last answer stays.
                self._links.see(self._call("messaging.query", name="links"), now_s)
        return {node: self._links.usable(node, own, now_s) for node, own in hosts.items()}

    def all_addresses(self) -> dict[str, list[str]]:
        """Return every address with which each node may replicate."""
        return {node: list(own.values()) for node, own in self._hosts().items()}

    def cut_addresses(self) -> list[str]:
        """Return the addresses of the other nodes on links that were cut at the last `usable_addresses`."""
        return self._links.cut(self._hosts())

    def _hosts(self) -> links.Hosts:
        """Return the addresses as they were at the last `view`, which every round begins with."""
        if self._known_hosts is None:
            with privileged():
                found = _hosts_in(self._resolved.read_bytes())
            self._known_hosts = found | {node: {-1: each} for node, each in self._given.given_addresses.items()}
        return self._known_hosts

    @cached_property
    def _resolved(self) -> Path:
        return Path(self._client.path).with_name("resolved.json")

    def succeed(self, last: ReplicationRecord | None, new: ReplicationRecord, view: View) -> None:
        """Store the successor of the newest record that this node knows, if it keeps the invariant."""
        if why := rules.breach(self._given.node, last, new):
            after = last.text() if last else "none"
            raise Breach(f"internal error: the record {new.text()} is not stored after {after}, because {why}")
        self.store(new, view)

    def store(self, new: ReplicationRecord, view: View) -> None:
        """Replace the record of a view. Return only if it is on the disk of a node in each group that could go on."""
        before = self._bound()
        holder = ElementTree.Element("cluster_property_set", id=self._set)
        ElementTree.SubElement(
            holder, "nvpair", id=f"{self._set}-{self._property}", name=self._property, value=new.text()
        )
        try:
            answer = self._call(
                "cib.apply",
                operation="modify",
                scope="crm_config",
                xml=ElementTree.tostring(holder, encoding="unicode"),
                allow_create=True,
                if_version=view.version,
                client=f"ocf:vigil:{self._given.product}",
            )
            doubted = any(item["code"] == "no-quorum" for item in answer["items"])
        except Unsaved as error:
            # This node's notes stand in for its own disk.
            named = set(error.details["members"]).intersection(view.nodes)
            lacking = (named | set(view.nodes) - view.present) - {self._given.node}
            if not named or error.details["quorum_lost"] or not rules.is_saved_enough(view.nodes, lacking):
                raise
            doubted = False
        if doubted or self._bound() != before or replication_record.parse(self._stored()[0]) != new:
            raise NotNow("the members have changed while the record was stored")

    def publish(
        self,
        view: View,
        report: Report,
        condition: Condition | None = None,
        score: str = "",
        details: str = "",
        warnings: Mapping[str, str] | None = None,
        sight: str = "",
    ) -> None:
        """Set the attributes of this node that differ from the view. Empty values delete them."""
        name = self._given.instance
        for each in replication_record.WARNINGS:
            self.set(view, each.format(name), (warnings or {}).get(each, ""))
        self.set(view, self._report, facts.text_of(report), private=True)
        self.set(view, f"{replication_lag.PREFIX}{name}", details, private=True)
        public = [(f"master-{name}", score), (replication_record.CONDITION.format(name), condition or "")]
        # The score causes a demotion. Members have to know by then that a failure is its reason.
        for attribute, value in reversed(public) if condition is Condition.FAILED else public:
            self.set(view, attribute, value)
        self.set(view, SIGHT.format(name), sight, private=True)

    def date_failure(self, view: View, silence: ServerSilence | None) -> None:
        """Say for how long the server has hung, before `publish` causes its demotion. None: it does not hang.

        The first value stays, because the members count from its arrival.
        """
        name = server_silence.ATTRIBUTE.format(self._given.instance)
        self.set(view, name, (view.own.get(name) or silence.text()) if silence else "")

    def set(self, view: View, name: str, value: str, *, private: bool = False) -> None:
        if view.own.get(name, "") != value:
            self._call("attribute.update", node=self._given.node, name=name, value=value or None, private=private)

    def forget(self, node: str, name: str) -> None:
        self._call("attribute.update", node=node, name=name, value=None)

    def _stored(self) -> tuple[str, str]:
        answer = self._call("cib.query", scope="crm_config")
        return _value_in(answer["xml"], self._set, self._property), answer["version"]

    def _bound(self) -> str:
        """Return the id of the present membership, if a change binds all nodes."""
        membership = self._call("membership")
        nodes, present = _nodes(membership), membership["group"]
        if not membership["quorate"]:
            raise NoQuorum("this node has no quorum")
        if not rules.binds(nodes, present, ()) and not rules.binds(nodes, present, self.off()):
            raise NotNow(f"the fencing of {', '.join(sorted(set(nodes) - set(present)))} is not confirmed")
        return str(membership["view"])

    def off(self) -> list[str]:
        """Return the nodes that are fenced, or have left cleanly."""
        # The first part keeps the query from failing if there are none.
        xpath = "/cib/configuration/nodes | /cib/status/node_state[@expected='down'][@crmd='offline']"
        found = ElementTree.fromstring(self._call("cib.query", xpath=xpath)["xml"])
        return [each.get("uname", "") for each in found.iter("node_state")]

    def _call(self, method: str, **parameters: Any) -> Any:
        try:
            with privileged():
                return self._client.call(method, **parameters)
        except ApiError as error:
            if error.code == errors.UNSAVED:
                raise Unsaved(error.message, error.details) from None
            raise NotNow(error.message) from None


@lru_cache(maxsize=1)
def _value_in(properties: str, holder: str, name: str) -> str:
    pair = ElementTree.fromstring(properties).find(f"*[@id='{holder}']/nvpair[@name='{name}']")
    return "" if pair is None else pair.get("value", "")


@lru_cache(maxsize=1)
def _hosts_in(resolved: bytes) -> links.Hosts:
    return links.hosts_in(json.loads(resolved))


def _nodes(membership: Any) -> tuple[str, ...]:
    """Return all nodes but the remote ones, whose id is their name."""
    return tuple(node["name"] for node in membership["nodes"] if node["id"].isdecimal())
