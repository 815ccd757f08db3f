"""Gives a database the parameters that its wizard writes today.

Theory of operation. The keepers of PostgreSQL and MariaDB take `tls` and `listen` while their servers run on. The
standbys restart first, and follow the primary as before, because its keeper says that it has no TLS yet. One switchover
then restarts the primary.

Redis's agent has no reload, so the cluster restarts all servers for the new `port`. The meter starts before them, and
rewrites their file.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial

from agents.common import known_agents
from agents.common.foreign_text import command_line
from agents.common.ipc import errors
from agents.databases import listening
from agents.databases.setup.job import Reach
from crm.admin.verbs import lifecycle
from crm.admin.verbs.problems import NOT_SO, VerbError
from crm.admin.verbs.replicas import catching_up, databases, switchover
from crm.admin.verbs.resources import find, state_of
from crm.cib.settings import Reader
from crm.forecast.review.unserved_addresses import addresses_of
from crm.health import exposures
from crm.policy.model import ClusterState
from crm.policy.replicas import copies, keepers, records
from crm.policy.replicas.copies import Copies
from crm.workflows.driver.plan import Report, Run, Work
from crm.workflows.securing import nodes
from crm.workflows.securing.request import Subject, set_parameters
from crm.workflows.steps import orders


def plan_with_keeper(subject: Subject) -> Work:
    data = _copies(subject.state, subject.name)
    given, name = data.parameters, subject.name
    listen, found = _inspect(subject, data, given.get("listen", ""))
    wanted = {"listen": listen, "tls": given.get("tls", "true")}
    costs = list(_locked_out(subject, found))
    if all(keepers.is_never_promoted(name, each) for each in data.standbys):
        how = "No standby can take over, so all servers restart at once."
        costs.append(f"{name} is down during its restart.")
    else:
        switchover.planned(subject.state.cib, name, None)
        how = "Its standbys restart, and then one switchover restarts the primary."
        costs.append(f"The clients of {name} lose their connections once.")
        if data.needs_standby and len(data.standbys) == 1:
            costs.append(f"With replication=strict, commits wait while a server of {name} restarts.")

    def restart(run: Run) -> Report:
        lifecycle.settle(run.target, subject.request.limit_s)
        report = subject.request.restart(run, name)
        return report if report.failures else _prove(subject, listen, run)

    edit = partial(set_parameters, {name: wanted})
    return Work(name, subject.line, (_describe(name, listen, how),), tuple(costs), edit=edit, proof=restart)


def plan_redis(subject: Subject) -> Work:
    data, name = _copies(subject.state, subject.name), subject.name
    listen, found = _inspect(subject, data, "")
    ports = {each.port for each in found.values()}
    if len(ports) > 1:
        raise VerbError(NOT_SO, f"its servers need the same port for TLS; they have {', '.join(sorted(ports))}")
    [port] = ports
    wanted = {name: {"port": port}, data.meters[0].config_id: {"listen": listen}}
    how = f"The replication moves to TCP port {port}. For that, all servers restart at once."
    down = f"{name} is down until its primary has restarted, and has loaded its data."

    def prove(run: Run) -> Report:
        lifecycle.settle(run.target, subject.request.limit_s)
        return _prove(subject, listen, run)

    costs, edit = (*_locked_out(subject, found), down), partial(set_parameters, wanted)
    return Work(name, subject.line, (_describe(name, listen, how),), costs, edit=edit, proof=prove)


def unopened(data: Copies, further: Sequence[str]) -> str:
    """Return how a converted database gets these addresses; "" if it has them. A conversion happens only once."""
    has_keeper = data.agent in records.KEEPERS
    if not (has_keeper or data.meters):
        return ""
    holder = (data.instances if has_keeper else data.meters)[0]
    configured = data.state.operations.parameters(holder, None).get("listen", "")
    present = listening.split(configured)
    if not listening.follows_cluster(configured) or not (lacking := [each for each in further if each not in present]):
        return ""
    listen = "*" if "*" in lacking else ",".join((*present, *lacking))
    line = command_line(("crm", "--wait", "resource", "param", holder.config_id, "set", "listen", listen))
    restart = f" && {command_line(('crm', 'database', 'restart', data.name))}" if has_keeper else ""
    return f"{data.name} is converted already, and --listen does not change it. Type:  {line}{restart}"


def _copies(state: ClusterState, name: str) -> Copies:
    return next(each for each in copies.read(state, find(state, name).outermost) if each.name == name)


def _inspect(subject: Subject, data: Copies, configured: str) -> tuple[str, dict[str, Reach]]:
    """Return the new value of `listen`, and what each server has found. Raise VerbError if it cannot begin."""
    _check_copies(data)
    own = sorted(addresses_of(subject.state.cib, Reader(subject.state.cib), data.name))
    listen = _choose_listen(subject, configured, own)
    servers = [node.name for node in data.running]
    given = {name: value for name, value in data.parameters.items() if name != "password"}
    order = orders.Access(known_agents.row(data.instances[0].type).wizard, {**given, "listen": listen}, servers, own)
    found = nodes.inspect(subject.target, servers, order)
    if problems := nodes.problems(found):
        raise VerbError(NOT_SO, "\n  ".join(problems))
    return listen, found


def _check_copies(data: Copies) -> None:
    if not data.primaries:
        raise VerbError(NOT_SO, f"it has no primary. To see why:  crm why {data.clone.id}")
    if not data.standbys and data.clone.clone_max > 1:
        raise VerbError(NOT_SO, f"it has no standby. To see why:  crm why {data.clone.id}")
    if lacking := catching_up.lacking([(data, data.standbys)]):
        raise VerbError(NOT_SO, f"{lacking} Repeat this when it has caught up")


def _choose_listen(subject: Subject, configured: str, own: list[str]) -> str:
    further = subject.request.listen
    if "*" in further:
        return "*"
    if configured and not (further and listening.follows_cluster(configured)):
        return configured
    if not (own or further):
        raise VerbError(
            NOT_SO,
            f"it has no address, so name those at which its clients connect:  {subject.line} --listen ADDRESS",
        )
    return ",".join(dict.fromkeys((listening.CLUSTER, *listening.split(configured), *own, *further)))


def _describe(name: str, listen: str, how: str) -> str:
    places = (
        "loopback, the cluster's links" if each == listening.CLUSTER else each for each in listening.split(listen)
    )
    where = "all addresses" if listen == "*" else f"{', '.join(places)} alone"
    return f"{name} gets TLS for its replication, and listens on {where}. {how}"


def _locked_out(subject: Subject, found: Mapping[str, Reach]) -> Iterator[str]:
    lost = [(client, f"{own} on {node}", own) for node, each in found.items() for own, client in each.locked_out]
    if lost:
        clients = nodes.name_clients(f"{client} (at {place})" for client, place, _ in lost)
        keep = " ".join(f"--listen {own}" for own in sorted({own for *_, own in lost}))
        yield (
            f"This locks these clients out of {subject.name}: {clients}. "
            f"Give them the service's address, or keep them with:  {subject.line} {keep}\n"
        )


def _prove(subject: Subject, listen: str, run: Run) -> Report:
    """Wait until the standbys follow with TLS, and the servers have closed the other addresses."""
    name = subject.name

    def lacking() -> str:
        state = state_of(run.target)
        data = _copies(state, name)
        databases.check_starts(data, state.nodes)
        if not data.primaries:
            return f"{name} has no primary."
        exposed = " ".join(each.cause for each in exposures.find(state) if each.resource == name)
        readings = {node.name: data.on(node) for node in data.standbys}
        return exposed or " ".join(
            f"{node} {each.text}." for node, each in readings.items() if not each.progress.is_safe
        )

    if left := catching_up.wait(lacking, subject.request.limit_s, run.tell):
        raise VerbError(errors.TIMEOUT, f"{name} has its new settings, but is not ready: {left} See:  crm status")
    return Report((f"{name} is converted, and has listen={listen}",))
