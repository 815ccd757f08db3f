"""Breaks a service or its failover without telling Vigil, asks a client, and cuts the power.

If the client or the failover fails, health must have said so before. After the repair, health is good again.
"""

import sys
import time
from contextlib import ExitStack

import pytest
from hosting.hosts import make_hosts
from silent_faults.site import Site
from silent_faults.table import TABLE, Harm

from crm.shell.lab.layout import Timers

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
            site = Site(self.enter_context(make_hosts(timers=TIMERS)), workload)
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
