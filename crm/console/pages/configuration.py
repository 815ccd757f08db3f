"""The page Configuration: all objects with links to their forms, the graph, and the text."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final

from aiohttp import web
from lxml.etree import _Element
from markupsafe import Markup

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.editing.configuration import Configuration
from crm.admin.editing.edited_text import seen_in
from crm.admin.verbs.constraints import sentences
from crm.admin.verbs.lifecycle import is_promotable
from crm.admin.verbs.secrecy import Secrets
from crm.admin.verbs.target import Target
from crm.cib import xml
from crm.cib.ownership import OF_THE_DAEMONS
from crm.cib.records.certificates import PREFIX
from crm.cib.settings import Reader
from crm.console.drafts import Draft, current
from crm.console.forms import cluster, constraints, resources
from crm.console.forms.pairs import META, PARAMETERS, UTILIZATION
from crm.console.hidden_secrets import Cover, opened, restored, sealed
from crm.console.rights import Rights
from crm.console.unsent_forms import UNFINISHED
from crm.forecast.review.dependencies import GROUP, Dependencies
lazy from crm.console.web import Console, Visitor
lazy from crm.forecast.review import drawing  # Its library for graphs takes 12 MiB.

MAX_DRAWN: Final = 150
"""Maximum number of arrows in the graph. Larger graphs are not readable."""


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show the configuration."""
    snapshot = await console.snapshot(visitor)

    def ask(target: Target) -> dict[str, object]:
        whole, rights = current(target), Rights(snapshot, target)
        cib = Secrets(whole).hidden(whole)
        text, cover = Configuration(cib).text(), Cover()
        nodes = {each.get("uname"): each for each in cib.iterfind("configuration/nodes/node")}
        rules = xml.elements(xml.section(cib, "constraints"))
        return {
            "text": cover.text(text),
            "sealed": sealed(
                Draft(whole=True, seen=seen_in(text, Configuration(whole).text())), cover, visitor.session
            ),
            "resources": list(_resources(cib)),
            "constraints": [(each.get("id"), sentences.describe(each)) for each in rules],
            "nodes": {x: PARAMETERS.of(nodes.get(x)) | UTILIZATION.of(nodes.get(x)) for x in cluster.node_names(cib)},
            "properties": _properties(cib),
            "defaults": META.of(xml.section(cib, "rsc_defaults")) | META.of(xml.section(cib, "op_defaults")),
            "may": snapshot.may_change_all,
            "may_add": rights.add("primitive", "resources"),
            "may_constrain": rights.add("rsc_location", "constraints"),
            "graph": _graph(cib),
        }

    found = await console.daemon.verb(visitor.session, ask)
    found["unfinished"] = request.app[UNFINISHED].waiting(visitor.name)
    body = console.html.render("configuration.html", **found, kinds=constraints.KINDS, csrf=visitor.csrf)
    return console.page(request, visitor, "Configuration", body)


def _resources(cib: _Element) -> Iterator[tuple[str, int, str, str]]:
    """Yield id, depth, agent or kind, and description of each resource."""
    for each in xml.ensure_section(cib, "resources").iter(*resources.TAGS):
        kind = resources.agent_name(cib, each) or ("promotable clone" if is_promotable(each) else str(each.tag))
        yield each.get("id", ""), len(list(each.iterancestors(*resources.TAGS))), kind, each.get("description", "")


def _properties(cib: _Element) -> dict[str, str]:
    """Return the options that somebody has set, with the values that are in effect."""
    in_effect = Reader(cib)
    names = (pair.get("name", "") for pair in cib.iterfind("configuration/crm_config/*/nvpair"))
    chosen = (name for name in names if name not in OF_THE_DAEMONS and not name.startswith(PREFIX))
    return {name: value for name in chosen if (value := in_effect.option(name).given)}


def _graph(cib: _Element) -> Markup | None:
    """Return the picture of the resources that constraints connect. It is empty without any, and None for too many."""
    found = Dependencies(cib)
    arrows = sum(each.kind != GROUP for each in found.needs) + len(found.apart)
    if not 0 < arrows <= MAX_DRAWN:
        return None if arrows else Markup()
    return Markup(drawing.svg(found, only_connected=True))


def draft_of(form: Mapping[str, object], session: str) -> Draft:
    """Read a draft from a form.

    It can be a sealed draft with the values of its form, a text, an earlier version, or a name to delete.
    """
    known, marks = opened(str(form["sealed"]), session) if form.get("sealed") else (None, {})
    if known is not None and known.entries:
        sent: dict[str, list[str]] = {}
        for name, value in form.items():  # The controls of a list have the same name.
            sent.setdefault(name, []).append(restored(str(value), marks))
        values = {name: " ".join(filter(None, each)) for name, each in sent.items()}
        return replace(known, entries=known.entries.with_values(values))
    if form.get("undo"):
        after, before = str(form["undo"]), str(form.get("to", ""))
        if not (after.isdecimal() and before.isdecimal() and int(before) < int(after)):
            raise ApiError(errors.BAD_REQUEST, "undo, to: expected the number of a version, and of an earlier one")
        return Draft(version=int(before), undo=int(after))
    if known is not None and "text" not in form:
        return known
    version = str(form.get("version") or "0")
    if version.isdecimal() and int(version):
        return Draft(version=int(version))
    if form.get("delete"):
        return Draft(delete=str(form["delete"]))
    text = restored(str(form.get("text", "")).replace("\r\n", "\n"), marks)
    return replace(known or Draft(), text=text, whole=form.get("whole") == "yes")
