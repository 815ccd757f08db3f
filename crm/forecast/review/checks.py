"""Compare a configuration with its agents, and ask the policy engine about it.

Theory of operation. `crm.cib.validation.verify` judges the configuration itself: grammar, references, values of
options. This module compares resources with the metadata of their agents. It reports unknown agents and parameters,
missing required parameters, and values of the wrong type. A `Catalogue` finds the agents on this node. Classes that
cannot be listed here are not checked.

`crm.forecast.review.problems` lists these checks with all others.
"""

import difflib
import os
import time
from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import Final

from lxml import etree

from agents.common.durations import milliseconds
from agents.runner import advice, metadata
from agents.runner.catalog import UnknownUnitsError
from agents.runner.diagnosis.hints import package_of
from agents.runner.metadata import AgentMetadata
from agents.runner.paths import SHIPPED_ALERTS
from agents.types import AgentId, Standard
from crm.admin.editing.catalogue import Catalogue, UnknownAgentError, agent_of, proposals
from crm.admin.verbs import lifecycle
from crm.admin.verbs.fence import fence_devices
from crm.cib import xml
from crm.cib.dates import DEFAULT_TIMEOUT_MS
from crm.cib.nvpairs import PARAMETERS
from crm.cib.report import ReportItem, Severity
from crm.cib.settings import Reader
from crm.forecast.review import lock_manager, missing_commands, self_starting
from crm.policy import model
from crm.policy.settings import Settings
from crm.policy.values import truthy
lazy from crm.forecast.review.dependencies import Dependencies
lazy from crm.policy.schedule import schedule

_DURATION_ATTRIBUTE: Final = "timeout"
CONTAINER_S: Final = 90
"""The timeout that the agents podman and docker advise. They need not be installed where a bundle is configured."""
MAX_DECIDED: Final = 500
"""Maximum number of resources for which the policy engine runs at each change."""


def relations(root: etree._Element) -> list[ReportItem]:
    """Return problems that several settings cause together.

    These are contradictory constraints and groups, and differences from Pacemaker's decisions.
    """
    if not any(True for _ in xml.elements(xml.section(root, "constraints"))):
        return []
    found = list(Dependencies(root).contradictions())
    if len(list(root.iter("primitive"))) <= MAX_DECIDED:
        found += [
            _of_engine(item) for item in schedule(root, int(time.time())).problems if item.code == "ordered-twice"
        ]
    return found


def of_engine(root: etree._Element) -> list[ReportItem]:
    """Return the problems of a valid configuration that the policy engine or the fencer would find."""
    state = schedule(root, int(time.time())).state
    found = [*map(_of_engine, state.problems), *fence_devices.mistakes(root)]
    found += [replace(item, element="") for _, item in Settings(root).overridden()]  # Their messages name the owner.
    if state.options.fencing_enabled and not state.has_fence_device and state.resources:
        text = "fencing is enabled (stonith-enabled) and there is no fence device: resources will not be started"
        found.append(ReportItem(Severity.ERROR, "no-fence-device", "", text))
    return found


def _of_engine(item: model.ReportItem) -> ReportItem:
    return ReportItem(Severity(item.severity), item.code, f"{item.element} {item.id}", item.message, item.attribute)


# --- agents


def check_agents(
    root: etree._Element, catalogue: Catalogue, only: Collection[str] | None = None
) -> Iterator[ReportItem]:
    """Compare primitives and templates with their agents' metadata, and check the programs of alerts.

    `only`: check only these ids.
    """
    yield from _alerts(root, only)
    yield from fence_devices.mistakes(root, only)
    yield from self_starting.find(root, only)
    yield from missing_commands.find(root, only)
    yield from lock_manager.without_corosync(root, only)
    default_ms = _default_ms(root)
    resources = xml.section(root, "resources")
    if resources is None:
        return
    for bundle in resources.iterchildren("bundle"):
        if only is None or bundle.get("id") in only:
            yield from _container_times(bundle, default_ms)
    settings = Reader(root)
    templates = {element.get("id", ""): element for element in resources.iterchildren("template")}
    for element in resources.iter("primitive", "template"):
        if only is not None and element.get("id") not in only:
            continue
        source = templates.get(element.get("template", ""), element)
        agent = agent_of(source.get("class", ""), source.get("provider", ""), source.get("type", ""))
        if agent is None:
            continue
        try:
            absent = advice.missing(agent, lambda standard: catalogue.types(standard))
        except UnknownUnitsError:
            absent = None
        if absent is not None:
            yield _item(element, absent.severity, absent.code, absent.message, absent.name)
            if agent.standard != Standard.SYSTEMD:  # The advice for a unit also holds on the nodes that have it.
                continue
        try:
            found = catalogue.describe(agent)
        except UnknownAgentError as error:
            yield _item(element, "error", "unknown-agent", f"{error}{_similar(catalogue, agent)}", "type")
            continue
        yield from _parameters(element, source, found)
        yield from _operations(element, found)
        migrates = truthy(settings.meta(element, "allow-migrate").text)
        advised = advice.default_times(
            found, _timeouts(element, source), default_ms, promotable=_promotable(element), migrates=migrates
        )
        if advised is not None:
            yield _item(element, advised.severity, advised.code, advised.message, advised.name)


def _container_times(bundle: etree._Element, default_ms: int) -> Iterator[ReportItem]:
    """Warn about the timeout of a bundle's containers. They have no operations that a user could edit."""
    ruled = bundle.xpath(
        "../../op_defaults/*[rule//rsc_expression[@type='podman' or @type='docker']]/*[@name='timeout']"
    )
    if default_ms < CONTAINER_S * 1000 and not ruled:
        text = (
            f"its containers get the default timeout of {default_ms / 1000:g} s, but a start may pull the image, and "
            f"a late stop gets the node fenced: op_defaults timeout={CONTAINER_S}s"
        )
        yield _item(bundle, "warning", "default-timeout", text, "timeout")


def _default_ms(root: etree._Element) -> int:
    """Return the timeout in milliseconds of operations that have none."""
    return milliseconds(Reader(root).defaults("op_defaults").get("timeout")) or DEFAULT_TIMEOUT_MS


def _timeouts(element: etree._Element, source: etree._Element) -> dict[str, int | None]:
    return {
        op.get("name", ""): milliseconds(op.get(_DURATION_ATTRIBUTE))
        for holder in dict.fromkeys((source, element))
        for op in holder.iterfind("operations/op")
    }


def _promotable(element: etree._Element) -> bool:
    return any(lifecycle.is_promotable(above) for above in element.iterancestors("clone", "master"))


def _alerts(root: etree._Element, only: Collection[str] | None) -> Iterator[ReportItem]:
    """Warn about alerts whose program is missing on this node.

    This is no error, because the other nodes may have it.
    """
    shipped = sorted(path.name for path in SHIPPED_ALERTS.iterdir())
    for alert in xml.elements(xml.section(root, "alerts"), "alert"):
        path = alert.get("path", "")
        if (only is not None and alert.get("id") not in only) or path in shipped:
            continue
        if "/" not in path:
            text = f"{path!r} is no agent that we ship ({', '.join(shipped)}); any other needs its whole path"
            yield _item(alert, "warning", "unknown-alert-agent", text, "path")
        elif not os.access(path, os.X_OK):
            yield _item(alert, "warning", "unknown-alert-agent", f"{path} is not a program on this node", "path")


def _item(element: etree._Element, severity: str, code: str, message: str, attribute: str = "") -> ReportItem:
    return ReportItem(Severity(severity), code, xml.describe(element), message, attribute)


def _similar(catalogue: Catalogue, agent: AgentId) -> str:
    """Return agents with a similar name, else the package that has the missing agent, as the end of a sentence."""
    names = proposals(catalogue, agent.standard, agent.provider)
    if agent.type in names:
        return ""
    close = difflib.get_close_matches(agent.type, names, 3)
    if close:
        return f"; did you mean {' or '.join(close)}?"
    if agent.standard == "ocf":
        for provider in catalogue.providers():
            if agent.type in catalogue.types("ocf", provider):
                return f"; did you mean ocf:{provider}:{agent.type}?"
        for standard in ("stonith", "systemd", "lsb"):
            if agent.type in proposals(catalogue, standard):
                return f"; did you mean {standard}:{agent.type}?"
    package = package_of(agent.standard, agent.provider)
    return f" (Debian: apt install --reinstall {package})" if package else ""


def _parameters(element: etree._Element, source: etree._Element, found: AgentMetadata) -> Iterator[ReportItem]:
    """Check the parameters of a primitive or template.

    A missing parameter is not reported for a template, because its primitives may add it. It is not reported either if
    some parameters are defined elsewhere.
    """
    # A rule may make any set apply, so each of them is checked.
    sets = Reader(source).sets(element, PARAMETERS)
    given = {name: value for each in reversed(sets) for name, value in each.pairs}
    partial = element.tag == "template" or any(
        part.get("id-ref") for part in element.iter("instance_attributes", "nvpair")
    )
    for problem in metadata.check_parameters(found, given):
        if partial and problem.code == "missing-parameter":
            continue
        yield _item(element, problem.severity, problem.code, problem.message, problem.name)


def _operations(element: etree._Element, found: AgentMetadata) -> Iterator[ReportItem]:
    for operation in element.iterfind("operations/op"):
        timeout = milliseconds(operation.get(_DURATION_ATTRIBUTE))
        role = operation.get("role", "")
        for problem in metadata.check_operation(found, operation.get("name", ""), timeout, role):
            yield _item(element, problem.severity, problem.code, problem.message, problem.name)
