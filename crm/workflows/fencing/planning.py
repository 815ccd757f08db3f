"""Checks a request against the machines and the configuration, and returns its plan. Nothing is changed."""

import re
import time
from collections.abc import Iterator
from copy import deepcopy
from dataclasses import replace
from typing import Final

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.admin.commands.costs import Kind
from crm.admin.editing.configuration import Mode
from crm.admin.verbs.commit_check import check_commit
from crm.admin.verbs.nodes import spelled_in
from crm.admin.verbs.target import Target, read
from crm.core.fencing.configuration import FenceConfiguration, read_configuration
from crm.forecast.review.command import Review
from crm.workflows.driver import driver
from crm.workflows.fencing import devices, rented, survey, watchdogs
from crm.workflows.fencing.plan import Plan, Statement
from crm.workflows.fencing.survey import NOT_YET, Site
from crm.workflows.fencing.ways import DISK, NotPossible, Request
from fencing.topology import levels_for

OPTIONS: Final = {
    **{name: f"--{name}" for name in ("user", "password", "arbiter", "certificate", "disk")},
    "options": "--option",
    "timeout_s": "--timeout",
    "deadtime_s": "--deadtime",
}
"""The fields of a request that only some ways take."""
_CHANGING_NAME: Final = re.compile(r"/dev/((sd|vd|xvd)[a-z]+\d*|nvme\d.*|dm-\d+)")


def plan(target: Target, request: Request, *, retry: bool = False) -> Plan:
    """Return the plan. Raise NotPossible with all problems. `retry`: accept a device that has failed its last test."""
    cib, way = read(target), request.way
    request = replace(request, places={spelled_in(cib, name): place for name, place in request.places.items()})
    present = read_configuration(cib, {}, int(time.time()))
    if renewal := rented.plan_renewal(target, request, present):
        return renewal
    site = survey.look(target, request.places if way.uses_watchdogs else {})
    if problems := [*_of_request(site, request), *site.obstacles(way)]:
        raise NotPossible(NOT_YET, problems)
    taken = {each.get("id", "") for each in cib.iterfind("configuration//*[@id]")}
    if way.has_devices:
        found = devices.plan(target, site, request, present, taken, retry=retry)
    elif way.is_rented:
        found = rented.plan(target, site, request, present, taken)
    elif way is DISK:
        found = watchdogs.by_pills(target, site, request, present, taken)
    else:
        found = watchdogs.by_quorum(target, site, request, present)
    enable = () if present.enabled else (Statement("Enable fencing.", "property fencing-enabled=true"),)
    found = replace(
        found,
        trials=tuple(each for each in found.trials if each.node != site.here),
        own_trial=next((each for each in found.trials if each.node == site.here), None),
        base=cib,
        statements=(*found.statements, *enable),
        warnings=(*found.warnings, *(_of_levels(site, present) if way.agent and found.statements else ())),
    )
    try:
        write(found, wanted := deepcopy(cib))
        check_commit(target, cib, wanted)
    except ApiError as error:
        raise NotPossible(NOT_YET, error.message.splitlines()) from None
    if mistakes := Review(cib, wanted, cluster=target).problems(frozenset((Kind.INVALID, Kind.MISTAKE))):
        raise NotPossible(NOT_YET, (each.text for each in mistakes))
    return found


def write(found: Plan, cib: _Element) -> None:
    driver.write_statements("\n".join(each.source for each in found.statements), Mode.UPDATE, cib)


def _of_request(site: Site, request: Request) -> Iterator[str]:
    for name, option in OPTIONS.items():
        if getattr(request, name) and name not in request.way.takes:
            yield f"the way {request.way.name} takes no {option}"
    for name in sorted(request.places.keys() - site.machines.keys()):
        yield f"there is no node {name!r}; expected one of {', '.join(site.machines)}"
    password = "" if request.way.is_rented else request.password  # A provider's file may have several lines.
    if not all(map(str.isprintable, (request.user, password, request.arbiter, *request.options.values()))):
        yield "a value has a line break or another control character"
    least, most = watchdogs.LEAST_TIMEOUT_S, watchdogs.MAX_TIMEOUT_S
    if request.timeout_s and not least <= request.timeout_s <= most:
        yield f"the timeout is {request.timeout_s} s; expected {least} to {most}"
    for path in filter(None, (request.disk, *(request.places.values() if request.way.uses_watchdogs else ()))):
        if not re.fullmatch(r"/[^\s;,]+", path):
            yield f"{path!r} is not usable; expected the absolute path of one device"
    if _CHANGING_NAME.fullmatch(request.disk):
        yield f"{request.disk} may be another disk after a boot; expected its name in /dev/disk/by-id or by-path"


def _of_levels(site: Site, present: FenceConfiguration) -> Iterator[str]:
    if nodes := [name for name in site.machines if levels_for(present.levels, name, present.attributes.get(name, {}))]:
        yield f"only the devices in fencing_topology count for {', '.join(nodes)}, so add new ones there"
