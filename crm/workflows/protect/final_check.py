"""Asks a protected service at its address, and finds what is still unprotected. It changes nothing."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from agents.common.foreign_text import command_line
from agents.services.units.facts import Unit
from crm.admin.verbs import unmanaged
from crm.admin.verbs.lifecycle import resource_in, settle
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.resources import find, places, state_in
from crm.admin.verbs.target import Target, read
from crm.api.status_answer import StatusAnswer
from crm.cib.settings import Reader
from crm.forecast.rehearsal.inputs import of_cluster
from crm.forecast.rehearsal.run import Rehearser
from crm.health.proof import Evidence, Grade, judge
from crm.health.status.left_behind import Writes
from crm.policy.model import ClusterState
from crm.workflows.driver.plan import Report
from crm.workflows.protect import cron_jobs, nodes, ports, problems, provider_address
from crm.workflows.protect.data.resources import of_service
from crm.workflows.protect.folders.resources import mirror_of
from crm.workflows.protect.nodes import Survey
from crm.workflows.protect.resources import Design
from crm.workflows.protect.service import Service, allowed

OPEN_PORT_S: Final = 5
"""Time for a service without a check to open its port after its start."""


def report(target: Target, design: Design, *, fresh: bool) -> Report:
    """Wait for the cluster, and try the service. `fresh`: it has only just been started."""
    settle(target)
    cib, name = read(target), design.name
    state, service = state_in(cib), Service.of(Reader(cib), resource_in(cib, name))
    if down := not_running(state, name):
        return down
    home = places(find(state, name))[0].node
    if fresh and design.ip and not design.checks:
        catching_up.wait(lambda: "" if _listens(nodes.survey(target, state, design.units), home) else name, OPEN_PORT_S)
    found = nodes.survey(target, state, design.units, design.ip)
    if stopped := [unit for unit in design.units if home not in found.running(unit)]:  # As in maintenance.
        why = unmanaged.reason(cib, name) or "the cluster has not recovered it yet"
        return Report((), (f"{', '.join(stopped)} does not run on {home}: {why}.",), proof=Grade.FAILED)
    hosts = found.only(allowed(cib, name, (*found.machines, *found.absent)))
    writes = Writes(state, StatusAnswer.ask(target), service.members)
    left = tuple(f"A failover would leave the data in {each.path} behind. See:  crm status" for each in writes.left)
    words = ports.words_for(Reader(cib), [service])
    known = Evidence(name, home, (design.ip,) if design.ip else (), checks=design.checks, left=left, protect=words)
    evidence = ports.with_sockets(known, found.machines[home].units.values())
    evidence, asked = _from_outside(target, evidence, hosts) if design.ip else (evidence, Report(()))
    asked = ports.judged(evidence, provider_address.complete(asked, design.ip, hosts, home))
    # The proof has its own advice about a check.
    advice = "" if design.checks or judge(evidence).untested else evidence.advise_check(evidence.sockets)
    remaining = (
        *asked.remaining,
        *in_faults(target, state, name),
        *unwatched(list(found.machines[home].units.values()), advice, checked=bool(design.checks)),
        *_remaining(state, design, service, found, hosts, home, writes),
    )
    wrappers = (each for each in found.machines[home].units.values() if each.parts or each.containers)
    watched = (f"{each.name} is watched through {', '.join((*each.parts, *each.containers))}." for each in wrappers)
    return replace(asked, done=(f"{name} runs on {home}.", *watched, *asked.done), remaining=remaining)


def not_running(state: ClusterState, name: str) -> Report | None:
    """Return the report about a service that does not run."""
    cib = state.cib
    if down := [each for each in find(state, name).leaves() if each.failed or not each.active_nodes]:
        if Reader(cib).meta(resource_in(cib, down[0].id), "target-role").text.lower() == "stopped":
            return Report((f"{name} is stopped on purpose. To start it:  crm resource start {name}",))
        return Report((), (f"{name} is configured, but does not run. See:  crm why {name}",), proof=Grade.FAILED)
    return None


def _listens(found: Survey, node: str) -> bool:
    units = found.machines[node].units.values() if node in found.machines else ()
    return any(unit.listens for unit in units)


def _from_outside(target: Target, evidence: Evidence, hosts: Survey) -> tuple[Evidence, Report]:
    ip, home = evidence.ips[0], evidence.node
    if not (other := next((node for node in hosts.machines if node != home), "")):
        return evidence, Report((), remaining=(f"No other node is online, so nobody has asked {ip} from outside.",))
    asker = hosts.machines[other]
    if not (asker.address.owner or hosts.by_provider or ports.urls_for(ip, evidence.checks, evidence.sockets)):
        return evidence, Report((), (f"{other} does not find {ip} in its network.",))
    knows_dns = all(each.udp is not None for each in asker.units.values())
    evidence, asked = ports.ask(target, evidence, other, knows_dns=knows_dns)
    return evidence, asked.followed_by(ports.of_spares(target, ip, hosts, home, other))


def in_faults(target: Target, state: ClusterState, name: str) -> Iterator[str]:
    if reason := unmanaged.reason(state.cib, name):
        yield f"The cluster does not recover {name} now: {reason}."
    if not state.options.fencing_enabled:
        yield f"Fencing is off, so {name} can run twice if a node hangs or is cut off:  crm fencing setup"
    rehearser = Rehearser(of_cluster(target, read(target)))
    faults = [(number, each) for number, each in enumerate(rehearser.faults) if each.kind != "resource"]
    if fatal := [str(fault) for number, fault in faults if name in rehearser.from_first(number)[0].down()]:
        yield f"{name} stays down after these faults: {'; '.join(fatal)}. See:  crm rehearse"


def unwatched(units: Sequence[Unit], advice: str, *, checked: bool) -> Iterator[str]:
    """Yield what the monitors of these running units miss. `advice`: the check to add, if it is not named elsewhere."""
    own = {each.name for each in units}
    for unit in units:
        for part in unit.dead_parts:
            yield f"{part}, a part of {unit.name}, does not run:  {command_line(('systemctl', 'status', part))}"
        for part in (each for each in unit.loose_parts if each not in own):
            yield f"{part} does not stop with {unit.name}, so it can run on two nodes. Give it PartOf={unit.name}."
    if checked:
        return
    add = f" Add {advice}" if advice else ""
    if blind := ", ".join(each.name for each in units if each.wrapper and not (each.parts or each.containers)):
        yield f"systemd sees no process of {blind}, so only a check can notice a crash.{add}"
    elif any(each.parts for each in units):
        yield f"Only a check can notice a hang, or a crash outside the watched units.{add}"
    else:
        yield f"A crash is noticed, but a hang is not.{add}"


def _remaining(
    state: ClusterState, design: Design, service: Service, found: Survey, hosts: Survey, home: str, writes: Writes
) -> Iterator[str]:
    units = list(design.units)
    last = next((each for each in reversed(cron_jobs.applications(units)) if each.endswith(".service")), units[-1])
    again = command_line(("crm", "protect", last))
    if found.absent:
        yield f"{', '.join(found.absent)} is offline and was not checked. When it is back:  {again}"
    for unit in units:
        if len(running := found.running(unit)) > 1:
            yield f"{unit} runs on {' and '.join(running)}. To end that:  crm resource refresh {design.name}"
    yield from problems.hazards(found, units, units, design.ip)
    yield from problems.differences(hosts, units)
    is_copied = service.others or mirror_of(state.cib, design.name) is not None or of_service(state.cib, design.name)
    # Only an observation shows that a service is stateless.
    if not is_copied and (writes.doubt(home) or writes.left):
        yield f"Files are not copied to the other nodes:  {again} --folder PATH"
    if writes.doubt(home):
        yield "Vigil has not yet observed all that it writes. Data that do not follow will show in:  crm status"
    if state.cib.find("configuration/alerts/alert") is None:
        yield "Nobody is told about a failure:  crm alert add URL"
