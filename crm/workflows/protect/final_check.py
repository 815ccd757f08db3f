"""Asks a protected service at its address, and finds what is still unprotected. It changes nothing."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Final

from agents.checks.port_probe import how_to_open
from agents.checks.service_probe import public_checks
from agents.common.foreign_text import command_line
from agents.common.net.health_check import port_of, url_of
from agents.common.secrecy import covered
from crm.admin.verbs import unmanaged
from crm.admin.verbs.lifecycle import resource_in, settle
from crm.admin.verbs.replicas import catching_up
from crm.admin.verbs.resources import find, places, state_in
from crm.admin.verbs.target import read
from crm.cib.settings import Reader
from crm.forecast.rehearsal.inputs import of_cluster
from crm.forecast.rehearsal.run import Rehearser
from crm.health.status.left_behind import Writes
from crm.workflows.driver.plan import Report
from crm.workflows.protect import nodes, ports, problems, provider_address
from crm.workflows.protect.data.resources import of_service
from crm.workflows.protect.folders.resources import mirror_of
from crm.workflows.protect.service import Service, allowed

if TYPE_CHECKING:
    from agents.services.units.facts import Unit
    from crm.admin.verbs.target import Target
    from crm.policy.model import ClusterState
    from crm.workflows.protect.nodes import Survey
    from crm.workflows.protect.resources import Design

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
        return Report((), (f"{', '.join(stopped)} does not run on {home}: {why}.",))
    hosts = found.only(allowed(cib, name, (*found.machines, *found.absent)))
    asked = _from_outside(target, design, hosts, home) if design.ip else Report(())
    asked = provider_address.complete(asked, design.ip, hosts, home)
    writes = Writes(state, target.call("status"), service.members)
    remaining = (
        *asked.remaining,
        *in_faults(target, state, name),
        *_remaining(state, design, service, found, hosts, home, writes),
    )
    wrappers = (each for each in found.machines[home].units.values() if each.parts or each.containers)
    watched = (f"{each.name} is watched through {', '.join((*each.parts, *each.containers))}." for each in wrappers)
    return Report((f"{name} runs on {home}.", *watched, *asked.done), asked.failures, remaining)


def not_running(state: ClusterState, name: str) -> Report | None:
    """Return the report about a service that does not run."""
    cib = state.cib
    if down := [each for each in find(state, name).leaves() if each.failed or not each.active_nodes]:
        if Reader(cib).meta(resource_in(cib, down[0].id), "target-role").text.lower() == "stopped":
            return Report((f"{name} is stopped on purpose. To start it:  crm resource start {name}",))
        return Report((), (f"{name} is configured, but does not run. See:  crm why {name}",))
    return None


def _listens(found: Survey, node: str) -> list[tuple[str, int]]:
    units = found.machines[node].units.values() if node in found.machines else ()
    return sorted({(host, port) for unit in units for host, port in unit.listens})


def _from_outside(target: Target, design: Design, hosts: Survey, home: str) -> Report:
    ip, listens = design.ip, _listens(hosts, home)
    other = next((node for node in hosts.machines if node != home), "")
    if not other:
        return Report((), remaining=(f"No other node is online, so nobody has asked {ip} from outside.",))
    checks = public_checks(ip, design.checks, listens)
    tcp, udp = _by_tcp(target, ip, checks, hosts, home, other), ports.by_udp(target, ip, hosts, home, other)
    spares = ports.of_spares(target, ip, hosts, home, other)
    remaining = (*spares.remaining, *tcp.remaining, *ports.untested_tcp(ip, listens, checks), *udp.remaining)
    return Report((*tcp.done, *udp.done, *spares.done), (*tcp.failures, *udp.failures), remaining)


def _by_tcp(target: Target, ip: str, checks: Sequence[str], hosts: Survey, home: str, other: str) -> Report:
    listens = _listens(hosts, home)
    if not checks and hosts.by_provider:
        return Report((), remaining=(f"The service has no TCP port, so {other} has not asked {ip} by TCP.",))
    if not checks and not hosts.machines[other].address.owner:
        return Report((), (f"{other} does not find {ip} in its network.",))
    if not checks:
        return Report((f"{other} finds {ip} in its network. The service has no TCP port, so it was not asked by TCP.",))
    failed = nodes.ask(target, other, checks)
    lines = tuple(f"{other} gets no good answer from {covered(check)}: {why}." for check, why in failed.items())
    if answered := [covered(check) for check in checks if check not in failed]:
        return Report((f"{other} gets an answer from {', '.join(answered)}.",), remaining=lines)
    closed = how_to_open(port_of(url) for url in map(url_of, checks) if url)
    hint = f"Check the firewall of {home}, and the application's settings. If a port is closed, {closed}."
    if listens and not any(host in ("", ip) for host, _ in listens):
        where = ", ".join(f"{host} port {port}" for host, port in listens)
        hint = f"The service listens only on {where}. Let it listen on {ip}, or on all addresses."
    return Report((), (*lines, hint))


def in_faults(target: Target, state: ClusterState, name: str) -> Iterator[str]:
    if reason := unmanaged.reason(state.cib, name):
        yield f"The cluster does not recover {name} now: {reason}."
    if not state.options.fencing_enabled:
        yield f"Fencing is off, so {name} can run twice if a node hangs or is cut off:  crm fencing setup"
    rehearser = Rehearser(of_cluster(target, read(target)))
    faults = [(number, each) for number, each in enumerate(rehearser.faults) if each.kind != "resource"]
    if fatal := [str(fault) for number, fault in faults if name in rehearser.from_first(number)[0].down()]:
        yield f"{name} stays down after these faults: {'; '.join(fatal)}. See:  crm rehearse"


def unwatched(units: Sequence[Unit], again: str, *, checked: bool) -> Iterator[str]:
    """Yield what the monitors of these running units miss. `again` is the command that changes the service."""
    own = {each.name for each in units}
    for unit in units:
        for part in unit.dead_parts:
            yield f"{part}, a part of {unit.name}, does not run:  {command_line(('systemctl', 'status', part))}"
        for part in (each for each in unit.loose_parts if each not in own):
            yield f"{part} does not stop with {unit.name}, so it can run on two nodes. Give it PartOf={unit.name}."
    if checked:
        return
    if blind := ", ".join(each.name for each in units if each.wrapper and not (each.parts or each.containers)):
        yield f"systemd sees no process of {blind}, so only a check can notice a crash:  {again} --check URL"
    elif any(each.parts for each in units):
        yield f"Only a check can notice a hang, or a crash outside the watched units:  {again} --check URL"
    else:
        yield f"A crash is noticed, but a hang is not:  {again} --check URL"


def _remaining(
    state: ClusterState, design: Design, service: Service, found: Survey, hosts: Survey, home: str, writes: Writes
) -> Iterator[str]:
    units = list(design.units)
    last = next((each for each in reversed(units) if each.endswith(".service")), units[-1])
    again = command_line(("crm", "protect", last))
    if found.absent:
        yield f"{', '.join(found.absent)} is offline and was not checked. When it is back:  {again}"
    for unit in units:
        if len(running := found.running(unit)) > 1:
            yield f"{unit} runs on {' and '.join(running)}. To end that:  crm resource refresh {design.name}"
    yield from problems.hazards(found, units, units, design.ip)
    yield from problems.differences(hosts, units)
    yield from unwatched(list(found.machines[home].units.values()), again, checked=bool(design.checks))
    is_copied = service.others or mirror_of(state.cib, design.name) is not None or of_service(state.cib, design.name)
    # Only an observation shows that a service is stateless.
    if not is_copied and (writes.doubt(home) or writes.left):
        yield f"Files are not copied to the other nodes:  {again} --folder PATH"
    if writes.doubt(home):
        yield "Vigil has not yet observed all that it writes. Data that do not follow will show in:  crm status"
    if state.cib.find("configuration/alerts/alert") is None:
        yield "Nobody is told about a failure:  crm alert add URL"
