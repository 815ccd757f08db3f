"""Finds and writes the resources for the folders of a service. The user's own edits stay."""

import itertools
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from lxml.etree import _Element

from agents.common import known_agents
from agents.common.formats.mirror_attributes import PORT
from agents.common.formats.replication_record import PROPERTY_SET
from crm.admin.editing import elements
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import generated_settings
from crm.admin.verbs.lifecycle import resource_in
from crm.cib import claims, nvpairs
from crm.cib.nvpairs import META, PARAMETERS, free_id
from crm.cib.settings import Reader
from crm.policy.replicas.folders import service_of
from crm.workflows.protect import resources
from crm.workflows.wizards.recipes import WizardError

_OPERATIONS: Final = (
    "op start timeout=60s op stop timeout=60s op promote timeout=300s op demote timeout=600s "
    "op monitor interval=2s timeout=60s role=Promoted op monitor interval=3s timeout=60s role=Unpromoted"
)


@dataclass(frozen=True, slots=True)
class Mirror:
    """The ids of a primitive of `ocf:vigil:Folders`, of its clone and of its service."""

    id: str
    clone: str
    service: str
    parameters: Mapping[str, str]

    def listed(self, name: str) -> tuple[str, ...]:
        try:
            return tuple(shlex.split(self.parameters.get(name, "")))
        except ValueError:
            raise WizardError(f"{name} of {self.id} has an open quote; see:  crm configure edit {self.id}") from None


def mirrors(cib: _Element) -> list[Mirror]:
    settings, found = Reader(cib), []
    for each in cib.iterfind("configuration/resources/*/primitive"):
        if not claims.uses(settings, each, known_agents.FOLDERS):
            continue
        clone = elements.top(each).get("id", "")
        given = {name: settings.parameter(each, name).text for name in settings.parameters(each)}
        found.append(Mirror(each.get("id", ""), clone, service_of(cib, clone) or given.get("service", ""), given))
    return found


def mirror_of(cib: _Element, *names: str) -> Mirror | None:
    return next((each for each in mirrors(cib) if each.service in names), None)


def proposed(cib: _Element, service: str) -> Mirror:
    """Return free ids and a free port."""
    return Mirror(free_id(cib, f"{service}-files"), free_id(cib, f"{service}-folders"), service, {"port": _port(cib)})


def _port(cib: _Element) -> str:
    settings, primitives = Reader(cib), cib.iterfind("configuration/resources//primitive")
    used = {claim.value for each in primitives for claim in claims.of(settings, each) if claim.kind in claims.PORTS}
    return next(each for each in map(str, itertools.count(PORT)) if each not in used)


def write(configuration: Configuration, mirror: Mirror, nodes: Sequence[str]) -> None:
    """Create or update the clone. `nodes`: the only ones that get a copy; () for no change."""
    root, parameters = configuration.root, dict(mirror.parameters)
    if configuration.find(mirror.id) is not None:
        parameters.pop("port", None)
    else:
        parameters["port"] = _port(root)  # Another command may have taken the proposed one.
        lines = [
            f"primitive {mirror.id} ocf:vigil:Folders {_OPERATIONS}",
            f"clone {mirror.clone} {mirror.id} meta promotable=true "
            f"{generated_settings.words(root, generated_settings.RETRY)}",
        ]
        if not Reader(root).option("symmetric-cluster").is_true:
            lines.append(f"location {free_id(root, f'{mirror.clone}-allowed')} {mirror.clone} rule 0: defined #uname")
        configuration.apply(parse("\n".join(lines)), Mode.CREATE)
    element = resource_in(root, mirror.id)
    for name, value in parameters.items():
        if not value:
            nvpairs.take(nvpairs.pairs(element, PARAMETERS, name))
        elif value != Reader(root).parameter(element, name).text:
            nvpairs.put(root, element, PARAMETERS, name, value)
    if nodes:
        resources.keep_on(configuration, mirror.clone, nodes)
        nvpairs.put(root, resource_in(root, mirror.clone), META, "clone-max", str(len(nodes)))


def tie(configuration: Configuration, mirror: Mirror) -> None:
    """Let the service run only where the clone is promoted."""
    root, service, clone = configuration.root, mirror.service, mirror.clone
    if not service_of(root, clone):
        line = f"colocation {free_id(root, f'{service}-with-folders')} inf: {service} {clone}:Promoted"
        configuration.apply(parse(line), Mode.CREATE)
    waiting = {each.get("then") for each in root.iter("rsc_order") if each.get("first") == clone}
    if waiting.isdisjoint(each.get("id") for each in elements.top(resource_in(root, service)).iter("*")):
        line = f"order {free_id(root, f'{service}-after-folders')} Mandatory: {clone}:promote {service}:start"
        configuration.apply(parse(line), Mode.CREATE)


def remove(configuration: Configuration, mirror: Mirror) -> None:
    configuration.delete([each for each in (mirror.clone, mirror.id) if configuration.find(each) is not None])


def remove_record(cib: _Element, mirror: Mirror) -> None:
    """Remove what the agent has stored. Its last demotion still needs that."""
    for each in cib.findall(f"configuration/crm_config/*[@id='{PROPERTY_SET.format(mirror.id)}']"):
        elements.remove(each)
