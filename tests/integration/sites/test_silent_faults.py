"""Breaks a service or its failover without telling Vigil, asks a client, and cuts the power.

If the client or the failover fails, health must have said so before. After the repair, health is good again.
A fault in one of Vigil's own processes must cost the client nothing, or only the time of a recovery.
"""

import sys
import time
from contextlib import ExitStack, suppress
from itertools import product

import pytest
from hosting.docker_hosts import make_docker_hosts
from hosting.hosts import make_hosts
from silent_faults.own_processes import PARTS, Trouble
from silent_faults.site import Site
from silent_faults.table import KILL, TABLE, Harm

from crm.shell.lab import cluster, one_process
from crm.shell.lab.layout import LabError, Timers

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "systemd", "sshd", "nft", "curl")]
TIMERS = Timers(keepalive_ms=500, warntime_ms=2000, deadtime_ms=3000, initdead_ms=20_000)
IN_CI = ("unit-script-gone",)


def rows():
    for workload, faults in TABLE.items():
        for fault in faults:
            name = f"{workload.name}-{fault.name}"
            marks = [pytest.mark.needs(*workload.needs), *([] if name in IN_CI else [pytest.mark.extended])]
            yield pytest.param(workload, fault, id=name, marks=marks)


class Sites(ExitStack):
    """Lends one lab to the rows of a workload. A row that fails does not give it back, so the next gets a new one."""

    well = None

    def take(self, workload):
        site, self.well = self.well, None
        if site is None or site.workload is not workload:
            self.close()
            lab = make_docker_hosts() if workload.has_docker else make_hosts(timers=TIMERS)
            site = Site(self.enter_context(lab), workload)
        return site


@pytest.fixture(scope="module")
def sites():
    with Sites() as made:
        yield made


@pytest.mark.parametrize(("workload", "fault"), list(rows()))
def test_health_tells_before_the_power_cut(sites, workload, fault):
    site = sites.take(workload)
    hosts = site.hosts
    active = workload.active(hosts)
    spare = hosts.other(active)
    broken = [{"active": active, "spare": spare}[each] for each in fault.where]
    witness = hosts.other(broken[0])
    says = fault.says.replace("<active>", active)
    if fault.harm is Harm.OUTAGE:
        site.wait_asked_by(spare)

    for node in broken:
        hosts.sh(node, fault.how)
    began = time.monotonic()
    assert site.soon(lambda: site.reported(witness, says)), f"only found: {site.problems(witness)}"
    sys.stdout.write(f"reported after {time.monotonic() - began:.0f} s: {site.reported(witness, says)}\n")
    if fault.harm is Harm.OUTAGE:
        assert not site.serves()
    else:
        assert site.soon(site.serves)
    if fault.harm is not Harm.CRASH:
        assert site.reported(witness, says), "the finding has ended before the repair"

    site.cut_power(active)
    if fault.harm is Harm.NO_FAILOVER:
        assert not site.serves()
    elif fault.harm is not Harm.RISK:
        assert site.soon(site.serves), site.problems(spare)

    if spare in broken:
        hosts.sh(spare, fault.repair)
    if fault.needs_confirmation:
        hosts.sh(spare, f"crm -F node clearstate {active}")
    # A fencing that had to wait for the repair would switch the node off again.
    assert site.soon(lambda: not any(each.startswith("node-lost") for each in site.problems(spare)))
    hosts.boot(active)
    if active in broken:
        hosts.sh(active, fault.repair)
    hosts.sh(spare, "crm resource cleanup")  # Failed operations stay until a person has seen them.
    site.wait_well()
    sites.well = site


def own_rows():
    for workload, parts in PARTS.items():
        for part, trouble, where in product(parts, Trouble, ("active", "spare")):
            name, marks = f"{workload.name}-{part.name}-{trouble}-{where}", pytest.mark.needs(*workload.needs)
            yield pytest.param(workload, part, trouble, where, id=name, marks=marks)


def find(site, node, part):
    """Return the id that a process has on its node; None if it does not run."""
    if part.name == "warm":
        site.hosts.sh(node, "crm_error 0 > /dev/null", None)  # Only a command starts it.
    with suppress(LabError):
        return one_process.choose(one_process.describe(site.hosts.ask("pids", node=node)["pids"]), part.process).own_pid
    return None


def replaced_helpers(site, node):
    with cluster.api(site.hosts.lab, node) as client:
        events = client.call("events.query", nodes=[node], limit=5000)["events"]
    return [each["helper"] for each in events if each["event"] == "helper_replaced"]


@pytest.mark.extended
@pytest.mark.parametrize(("workload", "part", "trouble", "where"), list(own_rows()))
def test_a_fault_in_an_own_process_is_repaired_or_told(sites, workload, part, trouble, where):
    site = sites.take(workload)
    hosts = site.hosts
    active = workload.active(hosts)
    node = active if where == "active" else hosts.other(active)
    witness, (damage, repair) = hosts.other(node), part.damage()
    assert site.soon(lambda: find(site, node, part))
    pid, told = find(site, node, part), len(replaced_helpers(site, node))
    is_fenced = trouble in part.fenced_if

    def after(what, condition):
        assert site.soon(condition), f"never {what}: {site.problems(witness)}"
        sys.stdout.write(f"{what} after {time.monotonic() - began:.0f} s\n")

    if trouble is Trouble.UNABLE:
        hosts.sh(node, damage)
    began = time.monotonic()
    if trouble is Trouble.HUNG:
        hosts.ask("hang", node=node, process=str(pid))
    else:
        hosts.sh(node, f"kill -KILL {pid}")
    if not part.is_keeper:  # A service that runs on would prove nothing about these.
        hosts.sh(active, KILL)
        after("served", site.serves)

    if is_fenced:
        after("fenced", lambda: not hosts.pids_of(node))
    if trouble is Trouble.UNABLE:
        after("reported", lambda: not part.unable or site.reported(witness, part.unable))
    elif not is_fenced and (part.is_replaced_if_hung or trouble is Trouble.KILLED):
        after("replaced", lambda: find(site, node, part) not in (None, pid))
    if part.is_keeper:
        hosts.wait_idle(witness)  # A recovery may have only begun.
        after("served", site.serves)
    if not is_fenced:
        news = replaced_helpers(site, node)[told:]
        assert [part.told in each for each in news] == [True] * bool(part.told and trouble is Trouble.HUNG)

    if is_fenced:
        assert site.soon(lambda: not site.reported(witness, "^node-lost"))
        hosts.boot(node)
    elif trouble is Trouble.UNABLE:
        hosts.sh(node, repair)
    hosts.ask("resume", node=node)
    if trouble is Trouble.UNABLE or not part.is_keeper:
        hosts.sh(witness, "crm resource cleanup")
    site.wait_well()  # Without a clean-up, this proves that no operation has failed.
    if part.is_keeper and trouble is not Trouble.UNABLE:
        assert workload.active(hosts) == active
    sites.well = site
