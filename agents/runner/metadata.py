"""Reads the descriptions of agents: parameters, actions and recommended timeouts.

Theory of operation. An agent's `meta-data` action prints an XML description. It runs like any other operation, with a
time limit, but in an environment without a resource. The XML parser loads and expands nothing. Many descriptions are
incomplete, so missing parts get the defaults of the standard. Only a text that is no XML, or describes nothing, is an
error. `Descriptions` caches them while the agent's file is unchanged.

Classes without meta-data (`standards.lsb`, `systemd.units`) get a generated description with no parameters and the
usual actions.

`check_parameters` compares configured parameters with the description, and reports all problems together.
"""

import asyncio
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from lxml import etree

from agents.common import secrecy
from agents.common.durations import milliseconds
from agents.runner.core import Runner
from agents.runner.paths import AgentPaths, first_existing
from agents.runner.standards.heartbeat import MOST_ARGUMENTS
from agents.types import AgentId, Operation, Standard

METADATA_TIMEOUT_MS: Final = 30_000
PRIVATE_NAMES: Final = frozenset(("password", "passwd", "user"))
"""Parameters that are private even if an agent does not say so."""
ALWAYS_ALLOWED: Final = frozenset(("trace_ra", "trace_file", "trace_dir", "OCF_CHECK_LEVEL"))
SUPPLIED: Final = frozenset(("action", "port", "plug", "nodename"))
"""Parameters of fence agents that the fencer sets. Nobody has to configure them."""
_FOR_ADDRESS: Final = re.compile(r"(?:^|_)(?:v?ip|ipaddr|addr|address|host|gateway|broadcast|netmask)$")
"""Names of parameters that take an address. Meta-data have no type for that."""
_TRUE: Final = frozenset(("1", "true", "yes", "on", "y"))
_BOOLEANS: Final = _TRUE | frozenset(("0", "false", "no", "off", "n"))


duration_ms = milliseconds


class MetadataError(Exception):
    """Raised when an agent's description is missing or cannot be read. The message has the agent and the reason."""


@dataclass(frozen=True, slots=True)
class Parameter:
    """Parameter of an agent.

    `type` is the agent's word (string, integer, boolean, second, select, ...). `choices` are the values of a `select`.
    """

    name: str
    type: str = "string"
    default: str | None = None
    required: bool = False
    unique_group: str = ""
    reloadable: bool = False
    private: bool = False
    deprecated: bool = False
    older_names: tuple[str, ...] = ()
    choices: tuple[str, ...] = ()
    shortdesc: str = ""
    longdesc: str = ""


@dataclass(frozen=True, slots=True)
class Action:
    """Action of an agent, with its recommended timeout and interval. They are None if there is no recommendation."""

    name: str
    timeout_ms: int | None = None
    interval_ms: int | None = None
    depth: str = ""
    role: str = ""
    automatic: bool = False


@dataclass(frozen=True, slots=True)
class AgentMetadata:
    agent: AgentId
    version: str = ""
    ocf_version: str = "1.0"
    shortdesc: str = ""
    longdesc: str = ""
    parameters: Mapping[str, Parameter] = frozendict()
    actions: tuple[Action, ...] = ()

    @property
    def action_names(self) -> frozenset[str]:
        return frozenset(action.name for action in self.actions)

    @property
    def promotable(self) -> bool:
        return {"promote", "demote"} <= self.action_names

    @property
    def reload_action(self) -> str:
        """Action that applies changed parameters without a restart; empty if the agent has none.

        From OCF 1.1 on, this is `reload-agent`, and `reload` is for the service's own configuration. Before, it is
        `reload`.
        """
        word = "reload-agent" if _version(self.ocf_version) >= (1, 1) else "reload"
        return word if word in self.action_names else ""

    def restart_parameters(self) -> tuple[str, ...] | None:
        """Return the parameters whose change needs a restart.

        Return None if the agent cannot reload: every change needs one.

        From OCF 1.1 on, agents mark the reloadable parameters. In older agents, the unique parameters need a restart.
        """
        match self.reload_action:
            case "reload-agent":
                return tuple(name for name, parameter in self.parameters.items() if not parameter.reloadable)
            case "reload":
                return tuple(name for name, parameter in self.parameters.items() if parameter.unique_group)
        return None

    def private_parameters(self) -> tuple[str, ...]:
        return tuple(name for name, parameter in self.parameters.items() if parameter.private)


@dataclass(frozen=True, slots=True)
class ParameterProblem:
    """Problem with configured parameters or operations. `severity` is "error" or "warning"."""

    severity: str
    code: str
    name: str
    message: str


# --- reading ---------------------------------------------------------------------------------------------------------


def parse(text: str | bytes, agent: AgentId) -> AgentMetadata:
    """Return the description in an agent's output. Raise MetadataError if there is none."""
    data = text.encode() if isinstance(text, str) else text
    # Some agents let other programs print text before the document begins.
    start = min((at for at in (data.find(b"<?xml"), data.find(b"<resource-agent")) if at >= 0), default=-1)
    if start < 0:
        raise MetadataError(f"the meta-data of {agent} are not XML")
    parser = etree.XMLParser(
        resolve_entities=False, no_network=True, load_dtd=False, remove_comments=True, recover=False
    )
    try:
        root = etree.fromstring(data[start:].strip(), parser)
    except etree.XMLSyntaxError as error:
        raise MetadataError(f"the meta-data of {agent} are not well-formed: {error.msg}") from None
    if root.tag != "resource-agent":
        raise MetadataError(f"the meta-data of {agent} begin with <{root.tag}>, expected <resource-agent>")
    parameters = [_parameter(element, _older_names(root, element)) for element in root.iterfind("parameters/parameter")]
    return AgentMetadata(
        agent=agent,
        version=root.get("version", ""),
        ocf_version=_text(root, "version") or "1.0",
        shortdesc=_text(root, "shortdesc") or root.get("shortdesc", ""),
        longdesc=_text(root, "longdesc"),
        parameters={parameter.name: parameter for parameter in parameters if parameter.name},
        actions=tuple(_action(element) for element in root.iterfind("actions/action")),
    )


def _older_names(root: etree._Element, element: etree._Element) -> tuple[str, ...]:
    """Return the deprecated names of a parameter.

    Fence agents give them at the new parameter (`obsoletes`). OCF agents give the new name at the old parameter
    (`replaced-with`).
    """
    replaced: Any = root.xpath(
        "parameters/parameter[deprecated/replaced-with/@name=$name]/@name", name=element.get("name", "")
    )
    return tuple(str(name) for name in (element.get("obsoletes"), *replaced) if name)


def _parameter(element: etree._Element, older_names: tuple[str, ...]) -> Parameter:
    content = element.find("content")
    name = element.get("name", "")
    unique = element.get("unique-group") or (name if _true(element.get("unique")) else "")
    options = [] if content is None else [option.get("value", "") for option in content.iterfind("option")]
    return Parameter(
        name=name,
        type="string" if content is None else content.get("type", "string"),
        default=None if content is None else content.get("default"),
        required=_true(element.get("required")),
        unique_group=unique,
        reloadable=_true(element.get("reloadable")),
        private=_true(element.get("private")) or name in PRIVATE_NAMES,
        deprecated=_true(element.get("deprecated")) or element.find("deprecated") is not None,
        older_names=older_names,
        choices=tuple(options),
        shortdesc=_text(element, "shortdesc"),
        longdesc=_text(element, "longdesc"),
    )


def _action(element: etree._Element) -> Action:
    return Action(
        name=element.get("name", ""),
        timeout_ms=duration_ms(element.get("timeout")),
        interval_ms=duration_ms(element.get("interval")),
        depth=element.get("depth", ""),
        role=element.get("role", ""),
        automatic=_true(element.get("automatic")),
    )


def _version(text: str) -> tuple[int, ...]:
    """Return a version such as "1.1" as numbers. A text without numbers counts as 1.0."""
    parts = re.findall(r"\d+", text)
    return tuple(int(part) for part in parts[:2]) or (1, 0)


def _true(text: str | None) -> bool:
    return (text or "").lower() in _TRUE


def _text(element: etree._Element, name: str) -> str:
    """Return the English text of a description, else the first one."""
    found = element.findall(name)
    chosen = next((item for item in found if (item.get("lang") or "en").startswith("en")), found[0] if found else None)
    return "" if chosen is None else "".join(str(part) for part in chosen.itertext()).strip()


# --- loading ---------------------------------------------------------------------------------------------------------


def built_in(agent: AgentId) -> AgentMetadata | None:
    """Return a generated description if agents of this class cannot describe themselves, else None."""
    if agent.standard not in (Standard.LSB, Standard.SYSTEMD, Standard.SERVICE, Standard.HEARTBEAT):
        return None
    what = {Standard.LSB: "init script", Standard.HEARTBEAT: "resource script"}.get(Standard(agent.standard), "service")
    positions = range(1, MOST_ARGUMENTS + 1) if agent.standard == Standard.HEARTBEAT else ()
    parameters = {str(at): Parameter(str(at), shortdesc=f"Argument {at} of the script") for at in positions}
    # These are the values of Pacemaker. systemd has its own limit of 90 s for a job, but a script should answer soon.
    script = agent.standard in (Standard.LSB, Standard.HEARTBEAT)
    timeout, interval = (15_000, 15_000) if script else (100_000, 60_000)
    actions = tuple(
        Action(name, timeout, interval if name == "monitor" else None) for name in ("start", "stop", "monitor")
    )
    return AgentMetadata(agent, shortdesc=f"The {what} {agent.type}", parameters=parameters, actions=actions)


class Descriptions:
    """Cache of agents' descriptions. Each agent runs only once, even if several callers ask at the same time."""

    def __init__(self, runner: Runner) -> None:
        self._runner = runner
        self._known: dict[AgentId, tuple[tuple[int, int], AgentMetadata]] = {}
        self._locks: dict[AgentId, asyncio.Lock] = {}

    def known(self, agent: AgentId) -> AgentMetadata | None:
        """Return a description without running the agent. It may be outdated."""
        found = self._known.get(agent)
        return found[1] if found is not None else built_in(agent)

    async def get(self, agent: AgentId) -> AgentMetadata:
        """Return the agent's description.

        Raise MetadataError if the agent is missing, fails, or prints no description.
        """
        made = built_in(agent)
        if made is not None:
            return made
        async with self._locks.setdefault(agent, asyncio.Lock()):
            stamp = self._stamp(agent)
            found = self._known.get(agent)
            if found is not None and found[0] == stamp:
                return found[1]
            metadata = await self._fetch(agent)
            self._known[agent] = (stamp, metadata)
            return metadata

    async def _fetch(self, agent: AgentId) -> AgentMetadata:
        operation = Operation(agent, "meta-data", agent.type, timeout_ms=METADATA_TIMEOUT_MS)
        result = await self._runner.run(operation)
        if not result.ok:
            reason = result.exit_reason or f"meta-data ended with {result.rc}"
            raise MetadataError(f"no meta-data of {agent}: {reason}")
        return parse(result.stdout, agent)

    def _stamp(self, agent: AgentId) -> tuple[int, int]:
        paths = self._runner.paths
        fence = agent.standard == Standard.STONITH
        candidates = paths.fence_candidates(agent.type) if fence else paths.ocf_candidates(agent.provider, agent.type)
        path = first_existing(candidates)
        if path is None:
            return (0, 0)
        try:
            status = path.stat()
        except OSError:  # It has just vanished.
            return (0, 0)
        return (status.st_mtime_ns, status.st_size)


def load(agent: AgentId, paths: AgentPaths | None = None) -> AgentMetadata:
    """Return an agent's description, for programs without an event loop.

    Raise MetadataError like `Descriptions.get`.
    """

    async def fetch() -> AgentMetadata:
        return await Descriptions(Runner(paths)).get(agent)

    return asyncio.run(fetch())


# --- checking ---------------------------------------------------------------------------------------------------------


def check_parameters(metadata: AgentMetadata, params: Mapping[str, str]) -> list[ParameterProblem]:
    """Return all problems of these parameters, according to the agent's description."""
    problems: list[ParameterProblem] = []
    agent, known = metadata.agent, metadata.parameters
    fence = agent.standard == Standard.STONITH
    for name, value in params.items():
        if name in ALWAYS_ALLOWED or (fence and (name.startswith("pcmk_") or name in SUPPLIED)):
            continue
        parameter = known.get(name)
        if parameter is None:
            near = _nearest(name, known)
            hint = f"; did you mean {near}?" if near else ""
            text = f"{agent} has no parameter {name!r}{hint}"
            problems.append(ParameterProblem("error", "unknown-parameter", name, text))
            continue
        expected = _wrong_type(parameter, value)
        if expected:
            shown = secrecy.shown(name, value, metadata.private_parameters())
            text = f"parameter {name!r} of {agent} is {shown!r}, expected {expected}"
            problems.append(ParameterProblem("warning", "wrong-type", name, text))
        if parameter.deprecated:
            text = f"parameter {name!r} of {agent} is deprecated"
            problems.append(ParameterProblem("warning", "deprecated-parameter", name, text))
    for parameter in known.values():
        given = any(params.get(name) for name in (parameter.name, *parameter.older_names))
        if parameter.required and not given and not parameter.deprecated:
            if fence and (parameter.name in SUPPLIED or parameter.default is not None):
                continue
            text = f"parameter {parameter.name!r} of {agent} is required"
            problems.append(ParameterProblem("error", "missing-parameter", parameter.name, text))
    return problems


def advised_ms(metadata: AgentMetadata, name: str, role: str = "") -> int | None:
    """Return the shortest timeout that the agent recommends for an action in this role.

    None if there is no recommendation.
    """
    named = [action for action in metadata.actions if action.name == name]
    fitting = [action for action in named if not role or not action.role or action.role == role] or named
    return min((action.timeout_ms for action in fitting if action.timeout_ms), default=None)


def check_operation(
    metadata: AgentMetadata, name: str, timeout_ms: int | None, role: str = ""
) -> list[ParameterProblem]:
    """Check a configured operation.

    The agent must have the action, and the timeout should not be shorter than recommended.
    """
    agent = metadata.agent
    if agent.standard == Standard.STONITH and name in ("start", "stop"):
        return []
    advised = [action for action in metadata.actions if action.name == name]
    if not advised:
        text = f"{agent} has no action {name!r}"
        return [ParameterProblem("error", "unknown-action", name, text)]
    shortest = advised_ms(metadata, name, role)
    if timeout_ms is not None and shortest is not None and timeout_ms < shortest:
        text = (
            f"timeout {timeout_ms / 1000:g} s of {name} is shorter than the {shortest / 1000:g} s that {agent} advises"
        )
        return [ParameterProblem("warning", "short-timeout", name, text)]
    return []


def _wrong_type(parameter: Parameter, value: str) -> str:
    """Return what was expected if the value is not of the parameter's type, else "".

    Numbers may have a unit, because agents accept it.
    """
    if parameter.type == "boolean" and value.lower() not in _BOOLEANS:
        return "true or false"
    if parameter.type in ("integer", "second") and not re.match(r"[+-]?\d", value.strip()):
        return "a number"
    if parameter.type == "select" and parameter.choices and value not in parameter.choices:
        return f"one of {', '.join(parameter.choices)}"
    if _FOR_ADDRESS.search(parameter.name) and re.fullmatch(r"[0-9]+(\.[0-9]*)+", value):
        numbers = value.split(".")
        if len(numbers) != 4 or not all(0 < len(each) <= 3 and int(each) <= 255 for each in numbers):
            return "an address of four numbers from 0 to 255"
    return ""


def _nearest(name: str, known: Iterable[str]) -> str | None:
    """Return the known parameter with the most similar name, if there is one."""
    plain = name.lower().replace("-", "_")
    for candidate in known:
        if candidate.lower().replace("-", "_") == plain:
            return candidate
    close = [candidate for candidate in known if _distance(plain, candidate.lower()) <= max(1, len(name) // 4)]
    return min(close, key=lambda candidate: _distance(plain, candidate.lower()), default=None)


def _distance(left: str, right: str) -> int:
    """Return the number of edits that change one word into the other."""
    row = list(range(len(right) + 1))
    for i, a in enumerate(left, 1):
        previous, row[0] = row[0], i
        for j, b in enumerate(right, 1):
            previous, row[j] = row[j], min(row[j] + 1, row[j - 1] + 1, previous + (a != b))
    return row[-1]
