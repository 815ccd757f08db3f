"""Hide the secrets of a CIB, by the rule of `agents.common.secrecy`.

Theory of operation. An output first gets a copy of the CIB without secrets, and then prints that copy in any form. So
no printer has to know about secrets.

A name is declared secret for a resource if its agent marks it as private, or if its value is `lrm://`. The agent may be
missing on this machine, so the marks in the operation history count, too. The declaration also holds for everything
that the resource takes parameters from: its template, its group or clone, and sets that it refers to.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from copy import deepcopy
from typing import Final

lazy from lxml.etree import _Element

from agents.common import secrecy
from agents.runner.private_parameters import may_mark
from agents.types import AgentError, AgentId
from crm.admin.verbs.this_node import node_paths
lazy from agents.runner.core import Runner

_OWNERS: Final = ("primitive", "template", "group", "clone", "master", "bundle")
_ABOUT_RESOURCES: Final = ("fail-count-", "last-failure-", "master-")
"""Beginnings of node attributes whose names contain the id of a resource, which may be `token-service`."""
_TEXTS: Final = ("value", "description", "options", "run-command", "exit-reason")
"""Attributes of the CIB with free text."""


class Secrets:
    """What is secret in one or more versions of a CIB. `also` selects further names."""

    def __init__(self, *cibs: _Element, also: Callable[[str], object] = lambda name: False) -> None:
        self.values: set[str] = set()
        """The secrets themselves, to find them in messages and logs."""
        self._also = also
        self._declared: dict[str, set[str]] = {}
        self._marked: dict[str, frozenset[str]] = {}
        for cib in cibs:
            self.learn(cib)

    @property
    def names(self) -> frozenset[str]:
        """The declared names of all resources, for texts that belong to no single one."""
        return frozenset().union(*self._declared.values())

    def declared(self, identity: str) -> frozenset[str]:
        """Return the declared names of one resource."""
        return frozenset(self._declared.get(identity, ()))

    def learn(self, cib: _Element) -> None:
        """Add the declarations and the secrets of a CIB."""
        recorded = _recorded(cib)
        templates = {each.get("id"): each for each in cib.iterfind("configuration/resources/template")}
        for resource in cib.iter("primitive", "template"):
            template = templates.get(resource.get("template"), resource)
            sources = {resource, template, *resource.iterancestors(*_OWNERS)}
            sets = [each for source in sources for each in source.iterchildren("instance_attributes")]
            parts = [part for each in (*sets, *template.iter("instance_attributes")) for part in each.iter("*")]
            if not parts:
                continue
            agent = _agent(template)
            names = {part.get("name", "") for part in parts if part.get("value") == secrecy.STASHED}
            names |= recorded.get(agent, set()) | self._marked_by(agent)
            for identity in {each.get("id") for each in sources} | {part.get("id-ref") for part in parts}:
                if identity and names:
                    self._declared.setdefault(identity, set()).update(names)
        for element, _, value in texts(cib):
            name, declared = self._name(element)
            self.values |= secrecy.values_in({name: value}, declared)

    def hidden(self, cib: _Element) -> _Element:
        """Return a copy of a CIB with `******` in place of each secret."""
        copy = deepcopy(cib)
        for element, key, value in texts(copy):
            name, declared = self._name(element)
            element.set(key, self.text(value) if key == "exit-reason" else secrecy.shown(name, value, declared))
        return copy

    def text(self, text: str) -> str:
        """Return a message or a log without secrets."""
        return secrecy.covered(text, self.values, self.names)

    def _name(self, element: _Element) -> tuple[str, set[str]]:
        """Return the name that decides about the value of an element, and the names that are declared there."""
        name = name_of(element)
        owner = next(element.iterancestors(*_OWNERS), None)
        if owner is None and name.startswith(_ABOUT_RESOURCES):
            return "", set()
        places = (each.get("id", "") for each in (element, element.getparent(), owner) if each is not None)
        declared = {each for place in places for each in self._declared.get(place, ())}
        return name, declared | {name} if name and self._also(name) else declared

    def _marked_by(self, agent: str) -> frozenset[str]:
        if agent not in self._marked:
            self._marked[agent] = frozenset()
            with suppress(AgentError):
                self._marked[agent] = marked_by(AgentId.parse(agent))
        return self._marked[agent]


def marked_by(agent: AgentId) -> frozenset[str]:
    """Return the parameters that an agent on this machine marks as private."""
    paths = node_paths()
    if not may_mark(paths, agent):
        return frozenset()
    # Few agents have to be asked, and these imports are slow.
    import asyncio

    return asyncio.run(Runner(paths).private.of(agent))


def texts(root: _Element) -> Iterator[tuple[_Element, str, str]]:
    """Yield element, attribute and value of each text that could contain a secret."""
    for element in root.iter("*"):
        for key in _TEXTS:
            if value := element.get(key):
                yield element, key, value


def name_of(element: _Element) -> str:
    """Return the name under which the rule of secrecy judges the texts of an element."""
    if element.tag == "recipient":
        return "recipient"
    return element.get("name", "") if element.tag == "nvpair" else ""


def _agent(element: _Element) -> str:
    return ":".join(filter(None, (element.get(key) for key in ("class", "provider", "type"))))


def _recorded(cib: _Element) -> dict[str, set[str]]:
    """Return the private parameters that the nodes have recorded, by agent."""
    found: dict[str, set[str]] = {}
    for history in cib.iter("lrm_resource"):
        for entry in history.iterchildren("*"):
            if names := entry.get("op-secure-params"):
                # As in Pacemaker, `user` is on this list even if the agent does not mark it.
                found.setdefault(_agent(history), set()).update(set(names.split()) - {"user"})
    return found
