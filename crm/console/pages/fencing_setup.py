"""The pages of `crm fencing setup`: the ways, the form of one way, and its plan. The work is a job like any other."""

import json
import secrets
import shlex
from collections.abc import Iterator, Mapping
from typing import Any, Final

from aiohttp import web

from agents.providers.table import PROVIDERS
from crm.admin.commands.costs import Kind, sentences
from crm.admin.verbs.target import Target
from crm.console.drafts import CLIENT
from crm.console.forms.model import Control, Field
from crm.console.hidden_secrets import opened_text, sealed_text
from crm.console.web import Console, Visitor, redirect
from crm.workflows.driver.plan import Report
from crm.workflows.fencing import planning, survey, watchdogs, ways, work
from crm.workflows.fencing.survey import Site
from crm.workflows.fencing.ways import NotPossible, Request, Way

TITLE: Final = "Set up fencing"
NODE: Final = "node."
"""Beginning of the names of the fields that each node has."""


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show what can work on these machines. With `?way=`, show the form of that way."""
    return await _form(console, request, visitor, {"way": request.query.get("way", "")})


async def _form(
    console: Console, request: web.Request, visitor: Visitor, typed: Mapping[str, str], error: NotPossible | None = None
) -> web.StreamResponse:
    way = ways.named(typed["way"]) if typed.get("way") else None
    try:
        site = await console.daemon.verb(visitor.session, survey.look)
    except NotPossible as refusal:
        site, error = None, refusal
    needs_vote = site is not None and way is ways.WATCHDOG and not site.has_third_vote
    body = console.html.render(
        "fencing_setup.html",
        site=site,
        way=way,
        error=error,
        items=list(_fields(site, way)) if site and way else [],
        arbiter=watchdogs.arbiter_commands(site.cluster, "ADDRESS") if site and needs_vote else (),
        typed={name: value for name, value in typed.items() if name not in ("password", "certificate")},
        problems={},
        csrf=visitor.csrf,
    )
    return console.page(request, visitor, TITLE, body)


def _fields(site: Site, way: Way) -> Iterator[Field]:
    if way.is_rented:
        provider = PROVIDERS[way.name]
        yield Field("password", "Credential", help=f"Paste {provider.credential}.", control=Control.SECRET)
        yield Field("options", "Options", hint="region=eu-central-1" if provider.needs_region else "NAME=VALUE …")
        return
    for name, machine in site.machines.items():
        if way.has_devices:
            yield Field(NODE + name, f"Device that switches {name}", hint=way.place)
        else:
            yield Field(NODE + name, f"Watchdog of {name}", machine.watchdog)
    if way.has_devices:
        yield Field("user", "User", hint="default: admin" if way is ways.PLUG else "")
        yield Field("password", "Password", control=Control.SECRET)
        yield Field("options", "Options", help=f"Other parameters of `{way.agent}`.", hint="NAME=VALUE …")
        return
    yield Field("timeout", "Timeout in seconds", help="A longer one tolerates slow machines, and delays a recovery.")
    if way is ways.DISK or not site.has_third_vote:
        text = "It must be empty." + ("" if way is ways.DISK else " The third vote is this disk, or the arbiter below.")
        yield Field("disk", "Shared disk", help=text, hint="/dev/disk/by-id/…", required=way is ways.DISK)


def _request(typed: Mapping[str, str]) -> Request:
    given = {name: value.strip() for name, value in typed.items() if value.strip()}
    try:
        options, timeout_s = shlex.split(given.get("options", "")), int(given.get("timeout", 0))
    except ValueError:
        raise NotPossible("expected a timeout in whole seconds, and options with closed quotation marks") from None
    return Request(
        way=ways.named(given.get("way", "")),
        places={name.removeprefix(NODE): value for name, value in given.items() if name.startswith(NODE)},
        user=given.get("user", ""),
        password=typed.get("password", ""),
        options=ways.pairs(options, "NAME=VALUE"),
        arbiter=given.get("arbiter", ""),
        certificate="".join(f"{line}\n" for line in given.get("certificate", "").splitlines()),
        disk=given.get("disk", ""),
        timeout_s=timeout_s,
    )


async def plan(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Ask the devices, and show the plan. Return to the form if something is wrong."""
    typed = {name: str(value) for name, value in (await request.post()).items()}

    def ask(target: Target) -> dict[str, Any]:
        found = planning.plan(target, _request(typed), retry=True)
        return {"plan": found, "costs": work.costs(target, found), "warning": work.warning(target, found)}

    try:
        found = await console.daemon.verb(visitor.session, ask)
    except NotPossible as error:
        return await _form(console, request, visitor, typed, error)
    cost = sentences(found["costs"])
    agreed = {"typed": typed, "changes": found["plan"].changes, "cost": cost, "form": secrets.token_hex(8)}
    body = console.html.render(
        "fencing_plan.html",
        **found,
        cost=cost,
        may_test=all(each.kind is not Kind.DATA for each in found["costs"]),
        agreed=sealed_text(json.dumps(agreed), visitor.session),
        csrf=visitor.csrf,
    )
    return console.page(request, visitor, TITLE, body)


async def run(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Begin the set-up, unless it would do something that its plan has not shown."""
    form = await request.post()
    agreed, test = json.loads(opened_text(str(form.get("agreed", "")), visitor.session)), "test" in form
    lines, tell = console.jobs.progress(visitor.name)

    def verb(target: Target) -> Report:
        wanted = _request(agreed["typed"])
        found = planning.plan(target, wanted, retry=test)
        costs = work.costs(target, found) if test else ()
        if not set(found.changes) <= set(agreed["changes"]) or any(each.text not in agreed["cost"] for each in costs):
            raise NotPossible("the cluster has changed since this plan, so nothing was done. Begin the set-up again")
        return work.of(wanted, found, test=test, accepted=costs).perform(target, CLIENT, tell)

    job = await console.jobs.begin(visitor.session, visitor.name, TITLE, verb, form=agreed["form"], lines=lines)
    job.adds = True
    return redirect(f"/progress/{job.id}")
