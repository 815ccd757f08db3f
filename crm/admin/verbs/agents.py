"""List and describe the agents of this machine, without asking a cluster."""

import asyncio
import re
from functools import cache
from typing import Final

lazy from lxml.etree import _Element

from agents.common.ipc import errors
from agents.runner import catalog
from agents.runner.advice import missing
from agents.runner.core import Runner
from agents.runner.metadata import SUPPLIED, AgentMetadata, MetadataError, built_in
from agents.runner.metadata import load as load_metadata
from agents.runner.paths import first_existing
from agents.types import AgentError, AgentId, Operation, Standard
from crm.admin.verbs.problems import VerbError
from crm.admin.verbs.this_node import node_paths
from crm.cib.connections import is_remote
from crm.cib.settings import Reader

METADATA_TIMEOUT_MS: Final = 30_000
_REQUIRED_OF_THE_FENCER: Final = re.compile(
    rf"""(<parameter(?=[^>]*\sname="(?:{"|".join(SUPPLIED)})")[^>]*\srequired=")1"""
)
"""The fencer supplies these parameters. Pacemaker shows them as optional, and crmsh 5 would demand them otherwise."""


def absent(cib: _Element) -> dict[str, AgentId]:
    """Return the primitives whose agent is missing on this machine, with the agent's id.

    Fence devices and resources inside bundles are left out.
    """
    paths = node_paths()
    settings = Reader(cib)
    installed = cache(known_names)
    found = {}
    for element in cib.iterfind("configuration/resources//primitive"):
        source = settings.definition(element)
        standard, provider, name = (source.get(key) or "" for key in ("class", "provider", "type"))
        if standard == Standard.STONITH or is_remote(source) or next(element.iterancestors("bundle"), None) is not None:
            continue
        agent = AgentId(standard, provider, name)
        if standard == Standard.OCF:
            gone = first_existing(paths.ocf_candidates(provider, name)) is None
        else:
            # Without any unit, systemd does not run or has not answered.
            listed = standard not in (Standard.SYSTEMD, Standard.SERVICE) or bool(installed(Standard.SYSTEMD))
            gone = listed and missing(agent, installed) is not None
        if gone:
            found[element.get("id") or ""] = agent
    return found


def standards() -> list[str]:
    """Return the classes of agents."""
    return catalog.standards()


def providers(agent: str | None = None) -> list[str]:
    """Return the providers of OCF agents. With `agent`: only those that have an agent of this name."""
    paths = node_paths()
    found = catalog.providers(paths)
    return found if agent is None else [each for each in found if agent in catalog.ocf_agents(paths, each)]


def names(standard: str, provider: str = "") -> list[str]:
    """Return the names of the agents of a class (and provider). Raise VerbError if systemd does not answer."""
    try:
        return catalog.agents_of(node_paths(), standard, provider)
    except catalog.UnknownUnitsError as error:
        raise VerbError(errors.TIMEOUT, str(error)) from None


def known_names(standard: str, provider: str = "") -> list[str]:
    """Return the `names`, or none if they are unknown."""
    try:
        return names(standard, provider)
    except VerbError:
        return []


def parse(text: str) -> AgentId:
    """Return the id of an agent such as `ocf:heartbeat:IPaddr2` or `systemd:nginx`.

    Raise VerbError if the text cannot name an agent.
    """
    try:
        return AgentId.parse(text)
    except AgentError:
        text = f"'{text}' is not a valid agent specification"
        raise VerbError(errors.NOT_FOUND, text, subject="agent") from None


def describe(agent: AgentId) -> AgentMetadata:
    """Return an agent's parsed metadata. Raise VerbError if the agent returns none."""
    try:
        return load_metadata(agent, node_paths())
    except MetadataError as error:
        raise VerbError(errors.NOT_FOUND, str(error), subject="agent") from None


def metadata(agent: AgentId) -> str:
    """Return an agent's metadata as XML. Raise VerbError if there is none.

    The XML comes from the agent itself. systemd units and init scripts have none, so it is generated for them.
    """
    paths = node_paths()
    if agent.standard in (Standard.OCF, Standard.STONITH):
        action = "metadata" if agent.standard == Standard.STONITH else "meta-data"
        operation = Operation(agent, action, agent.type, timeout_ms=METADATA_TIMEOUT_MS)
        result = asyncio.run(Runner(paths).run(operation))
        if not result.ok:
            raise _silent(agent, result.exit_reason or f"it gave {result.rc}")
        text = result.stdout.rstrip("\n")
        return _REQUIRED_OF_THE_FENCER.sub(r"\g<1>0", text) if agent.standard == Standard.STONITH else text
    try:
        described = built_in(agent) or load_metadata(agent, paths)
    except MetadataError as error:
        raise _silent(agent, str(error)) from None
    actions = "".join(f'    <action name="{action.name}"/>\n' for action in described.actions)
    return (
        f'<?xml version="1.0"?>\n<resource-agent name="{agent.type}">\n  <shortdesc '
        f'lang="en">{described.shortdesc}</shortdesc>\n'
        f"  <parameters/>\n  <actions>\n{actions}  </actions>\n</resource-agent>"
    )


def _silent(agent: AgentId, reason: str) -> VerbError:
    return VerbError(errors.NOT_FOUND, f"Metadata query for {agent} failed: {reason}", subject="agent")
