"""Find what a configuration asks of a node whose release does not know it.

Theory of operation. An agent and its parameters are needed on each member that the constraints allow, also if that is
off or on standby. An option is needed on all members, because each can become the DC. An edit is judged by what it
adds: a feature, a new value of one, or a further node for one. So the way back, a removal, is always open.

The cluster is asked only if a feature of `crm.config.releases` is concerned, and the engine only if a node lacks it.
"""

import re
from collections.abc import Callable, Iterator
from functools import cached_property
from typing import NamedTuple

from lxml.etree import _Element

from crm.cib import xml
from crm.cib.nvpairs import META
from crm.cib.report import ReportItem, Severity
from crm.cib.settings import Reader
from crm.config import releases
from crm.policy.hosts import Hosts
lazy from crm.admin.verbs.version_gate import VersionGate


class _Use(NamedTuple):
    """`primitive`: empty for an option. `agent`: that of a parameter."""

    feature: str
    value: str = ""
    primitive: str = ""
    agent: str = ""


def unknown_features(root: _Element, base: _Element | None, ask: Callable[[], VersionGate]) -> Iterator[ReportItem]:
    """Yield an item for each feature and each node that lacks it. `base`: the configuration before an edit."""
    now, before = _Needs(root), None if base is None else _Needs(base)
    same_places = before is not None and bool(now.uses) and before.placement == now.placement
    wanted = [use for use in now.uses if not (before and same_places and use in before.uses)]
    if not wanted:
        return
    gate = ask()
    found = {
        (use.primitive, use.feature, lack.node): (use, lack)
        for use in wanted
        for lack in gate.lacks(use.feature, now.members)
        if now.has(use, lack.node) and not (before and before.has(use, lack.node))
    }
    for use, lack in found.values():
        of_agent = found.get((use.primitive, use.agent, lack.node))
        if of_agent is None or of_agent[1].certain != lack.certain:
            severity = Severity.ERROR if lack.certain else Severity.WARNING
            element = f"primitive {use.primitive}" if use.primitive else "cluster"
            yield ReportItem(severity, "mixed-versions", element, lack.text)


class _Needs:
    """The features of one configuration, and the nodes that need them."""

    def __init__(self, cib: _Element) -> None:
        self._cib = cib
        self._reader = Reader(cib)
        self.uses = dict.fromkeys(use for use in self._all() if use.feature in releases.SINCE)
        nodes = cib.iterfind("configuration/nodes/node")
        self.members = [node.get("uname", "") for node in nodes if node.get("type") not in ("remote", "ping")]

    def has(self, use: _Use, node: str) -> bool:
        return use in self.uses and (not use.primitive or node in self._hosts.of(use.primitive, [node]))

    @property
    def placement(self) -> list[object]:
        """What decides about the allowed nodes."""
        sections = (self._cib.find(f"configuration/{name}") for name in ("constraints", "nodes", "tags", "crm_config"))
        primitives = self._cib.iterfind("configuration/resources//primitive")
        parents = ([each.get("id") for each in primitive.iterancestors()] for primitive in primitives)
        return [*(xml.to_bytes(each) for each in sections if each is not None), *parents]

    @cached_property
    def _hosts(self) -> Hosts:
        return Hosts(self._cib)

    def _all(self) -> Iterator[_Use]:
        for owner, tag in (("property", "cluster_property_set"), ("meta", META)):
            for pair in self._cib.iterfind(f"configuration//{tag}/nvpair"):
                yield _Use(releases.member(owner, pair.get("name", "")), pair.get("value", ""))
        for primitive in self._cib.iterfind("configuration/resources//primitive"):
            source = self._reader.definition(primitive)
            if source.get("provider") == "vigil" or source.get("class") == "stonith":
                agent = ":".join(filter(None, map(source.get, ("class", "provider", "type"))))
                yield from self._of_primitive(primitive, agent)

    def _of_primitive(self, primitive: _Element, agent: str) -> Iterator[_Use]:
        """Yield the agent and all its parameters, also those of a template and those whose rule holds only later."""
        identity = primitive.get("id", "")
        yield _Use(agent, "", identity)
        for found in self._reader.inherited(primitive, "instance_attributes"):
            for name, value in found.pairs:
                feature = releases.member(agent, name)
                yield _Use(feature, value, identity, agent)
                if (form := releases.NEW_VALUES.get(feature)) and re.search(form[0], value):
                    yield _Use(form[1], value, identity, agent)
