"""Lets the places follow that a unit has begun to write after `crm protect`: `python -m ... UNIT`.

Theory of operation. Nobody has asked for this change, so it must be certainly harmless. It replaces no file on any
node, restarts nothing, takes no risk that a person would have to name, and changes no resources that a person has
written by hand. Any other place stays on record, and holds its service back. Each line of the output is an event.
"""

import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from agents.common.foreign_text import printable
from agents.common.ipc.client import MAX_REASON
from agents.common.ipc.errors import ApiError
from agents.storage.mirror.inventory import Stock
from agents.storage.mirror.scope import Scope, is_within
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import unmanaged, version_gate
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target, read
from crm.api.client import Client
from crm.cib import claims
from crm.cib.options import CHECK_TIMEOUTS
from crm.cib.records import drills, updates
from crm.cib.settings import Reader
from crm.policy.constraints import held_back
from crm.policy.model import ClusterState
from crm.policy.reasons.words import listed
from crm.policy.replicas.keepers import record_of
from crm.workflows.driver.plan import Work
from crm.workflows.protect import leaving
from crm.workflows.protect.data.resources import of_service
from crm.workflows.protect.folders import adopt, inventory
from crm.workflows.protect.folders.request import FolderRequest
from crm.workflows.protect.folders.resources import mirror_of
from crm.workflows.protect.proposal import MAX_NAMED, Proposal, propose
from crm.workflows.protect.request import ProtectRequest
from crm.workflows.protect.service import Service, services, staying

CLIENT: Final = "vigil"
MAX_BYTES: Final = 1 << 30
"""A larger place could fill the disk of a spare."""
_OF_THE_NODE: Final = re.compile(r"/(etc|boot|root|usr(?!/local/(var|www))|s?bin|lib\w*|snap)(/|$)")


def plan(target: Target, unit: str) -> tuple[Work | None, dict[str, str]]:
    """Return the plan for the harmless places, and the reason against each other one. Raise ApiError."""
    state = state_in(read(target))
    service = next((each for each in services(state.cib) if unit in each.units), None)
    holds = [each for each in held_back.read(state) if service and each.unit.id in service.members]
    if service is None or not holds:
        return None, {}
    paths = sorted({path for each in holds for path in each.places})
    if obstacle := next(_of_service(target, state, service, holds[0].node), ""):
        return None, dict.fromkeys(paths, obstacle)
    reasons = judge(target, state, service, holds[0].node, paths)
    if not (harmless := tuple(each for each in paths if each not in reasons)):
        return None, reasons
    work = adopt.plan(target, Configuration(state.cib), service, FolderRequest(added=harmless))
    if costs := [*work.questions, *(each.text for each in work.risks)]:
        return None, reasons | dict.fromkeys(harmless, costs[0])
    return work, reasons | dict.fromkeys(harmless, "")


def _of_service(target: Target, state: ClusterState, service: Service, home: str) -> Iterator[str]:
    """Yield why the service gets no further folder at present."""
    cib, settings, units = state.cib, Reader(state.cib), list(service.units.values())
    marks = (settings.meta(each, CHECK_TIMEOUTS).given or claims.looks_protected(settings, each) for each in units)
    mirror = mirror_of(cib, service.name)
    if not (any(marks) or mirror):
        yield f"{service.name} is configured by hand"
    if of_service(cib, service.name):
        yield f"they belong on the volume of {service.name}, which takes a restart"
    record = record_of(state, mirror.id) if mirror else None
    if record and record.primary not in ("", home):
        yield f"the source of the mirror is {record.primary}"
    if why := unmanaged.reason(cib, service.name):
        yield why
    is_changing = len(staying(cib, units)) < len(units) or updates.read(cib) or any(drills.constraints(cib))
    if is_changing or len(set(version_gate.ask(target).nodes.values())) > 1:
        yield "a command or an upgrade is under way"


def judge(target: Target, state: ClusterState, service: Service, home: str, paths: Sequence[str]) -> dict[str, str]:
    """Ask the nodes, and return the reason against each place that is not harmless."""
    mirror = mirror_of(state.cib, service.name)
    # An earlier attempt may have ended before it has bound its mirror to the service.
    mirrored = mirror.listed("paths") if mirror else ()
    new = [each for each in paths if not any(is_within(each, top) for top in mirrored)]
    wish = ProtectRequest(tuple(service.units))
    proposal = propose(target, state.cib, wish, left_out=leaving.stored(state.cib, [service]))
    reasons = {each: why for each in new if (why := _of_place(proposal, each))}
    if rest := [each for each in new if each not in reasons]:
        stocks = inventory.ask(target, proposal.hosts, Scope(tuple(rest)), home)
        reasons |= {each: why for each in rest if (why := _of_files(stocks, home, each))}
    return reasons


def _of_place(proposal: Proposal, path: str) -> str:
    found = next((each for each in proposal.places if is_within(path, each.path)), None)
    if not path.startswith("/"):
        return "they are inside a container"
    if _OF_THE_NODE.match(path):
        return "each node has its own settings and programs"
    if proposal.absent:
        return f"{listed(proposal.absent)} may have other files there, and is offline"
    if found is None or any(is_within(path, each) for each in proposal.unconfirmed):
        return "that place may belong to another user or service"
    return ""


def _of_files(stocks: Mapping[str, Stock], home: str, path: str) -> str:
    if stores := [each for each in inventory.stores(stocks) if is_within(each, path)]:
        return f"{stores[0]} is an embedded database, of which a mirror can lose the last writes"
    if others := [node for node, each in stocks.items() if node != home and each.contents[path].files]:
        return f"there are files on {listed(others)}, too"
    if stocks[home].contents[path].size > MAX_BYTES:
        return f"they have more than {size_text(MAX_BYTES)}"
    return ""


def follow(client: Client, unit: str) -> Iterator[str]:
    """Carry the plan out. Yield a sentence about each group of places."""
    try:
        work, reasons = plan(client, unit)
        for why in dict.fromkeys(filter(None, reasons.values())):
            paths = [path for path, its in reasons.items() if its == why]
            yield f"the data in {listed(paths, MAX_NAMED)} wait for a person: {why}"
        if work:
            added = listed([path for path, why in reasons.items() if not why], MAX_NAMED)
            text = f"Vigil mirrors {added} from now on, because {work.name} has begun to write there"
            client.reason = printable(text)[:MAX_REASON]
            work.perform(client, CLIENT)
            yield text
    except ApiError as error:
        yield f"its new data do not follow yet: {' '.join(str(error).split())}"


if __name__ == "__main__":
    sys.stdout.writelines(f"{printable(each)}\n" for each in follow(Client(), sys.argv[1]))
