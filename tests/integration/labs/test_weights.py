"""On a running node, the daemons have a higher weight. Services and the scripts of users have the normal one."""

import os
from contextlib import suppress
from pathlib import Path

import pytest
from conftest import LabCluster
from data_faults.services import SERVICES, sh
from data_faults.site import built
from data_faults.trial import Recovery
from weights import NORMAL, RAISED, Weight, weight_of

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "nft", "/usr/lib/postgresql")]

# Each script leaves a process with its name. That has the weight of the script, and keeps its session.
SCRIPTS = ("by-check", "by-test", "by-alert", "by-process")
SET_UP = f"""for name in {" ".join(SCRIPTS)}; do
    cp /bin/sleep /srv/$name
    printf '#!/bin/sh\\ncat /proc/$$/autogroup >> /srv/sessions\\n/srv/%s 1000 > /dev/null 2>&1 &\\n' $name > /srv/$name.sh
    chmod 755 /srv/$name.sh
done
install -m 666 /dev/null /srv/sessions"""
CONFIGURATION = """
alert note /srv/by-alert.sh
primitive check ocf:vigil:Check params command=/srv/by-check.sh op monitor interval=60s
primitive test ocf:vigil:ServiceCheck params check=/srv/by-test.sh op monitor interval=60s
primitive process ocf:vigil:Process params command="/srv/by-process 1000" op monitor interval=60s
"""


def weights(lab: LabCluster) -> dict[int, tuple[str, Weight]]:
    found = {}
    for pid in (pid for node in lab.lab.nodes for pid in lab.ask("pids", node=node)["pids"]):
        with suppress(OSError):
            found[pid] = Path(f"/proc/{pid}/comm").read_text().strip(), weight_of(pid)
    return found


def test_only_the_work_of_the_cluster_is_raised(request: pytest.FixtureRequest) -> None:
    nice = os.nice(0)  # Vigil keeps any priority but the normal one.
    os.nice(-nice)
    request.addfinalizer(lambda: os.nice(nice))
    with built(SERVICES["postgresql"]) as site:
        lab = site.lab
        for node in site.nodes:
            sh(lab, node, SET_UP)
        lab.configure(CONFIGURATION)
        old = Recovery(site).primary()
        lab.wait_idle(old)
        lab.crm(old, "resource", "switchover", "db", lab.other(old))
        lab.wait(lambda: {name for name, _ in weights(lab).values()}.issuperset(SCRIPTS), "a script has not run")

        found = weights(lab)
        for program in (*SCRIPTS, "postgres"):
            assert {weight for name, weight in found.values() if name == program} == {NORMAL}, program
        assert "nice -" not in "".join(sh(lab, node, "cat /srv/sessions") for node in site.nodes)
        for program in ("vigild", "vigil-crm", "vigil-policy"):
            assert list(found.values()).count((program, RAISED)) == len(site.nodes), program
        messaging = {pid for node in site.nodes for pid in lab.pids_of(node)["messaging"]}
        assert {pid for pid, (_, weight) in found.items() if weight.real_time} <= messaging
