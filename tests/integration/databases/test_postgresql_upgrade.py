"""A running database of 0.6.0 is upgraded node by node, while clients record their writes."""

import pytest
from data_faults.administrator import DATA
from data_faults.services import SERVICES, postgresql, sh
from data_faults.site import built
from data_faults.trial import Recovery, Trial
from test_earlier_version import start_earlier, stop, unpack

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "nft", "/usr/lib/postgresql")]


@pytest.mark.extended
@pytest.mark.needs("commit:ac50b573")
@pytest.mark.timeout(1500)
def test_no_write_is_lost_no_copy_is_made_and_the_new_commands_work():
    running = {}

    def set_up(lab):
        unpack(lab, "ac50b573")
        stop(lab)
        running.update({node: start_earlier(lab, node) for node in lab.lab.nodes})
        lab.wait_formed()
        postgresql(lab)

    with built(SERVICES["postgresql"]._replace(set_up=set_up), limit_s=300) as site:
        lab = site.lab

        def survives(steps):
            result = Trial(site, steps).run()
            assert not result.wrongs, "\n".join([*result.diary, *map(str, result.wrongs)])

        assert Recovery(site).primary() == "n1"
        for node in ("n1", "n2"):
            lab.crm(node, "--force", "cluster", "stop")
            running[node].wait(timeout=120)
            lab.ask("start-vigild", node=node)
            lab.wait_formed()
            survives("switchover:1" if node == "n1" else "heal")
        for node in site.nodes:
            assert int(sh(lab, node, f"grep -c 'vigil: copy from' {site.service.logs} || true")) == (node == "n2")

        servers = [sh(lab, node, f"head -1 {DATA}/postmaster.pid") for node in site.nodes]
        lab.crm("n1", "--wait", "database", "set", "db", "work_mem=9MB")
        lab.crm("n1", "resource", "secret", "db", "set", "password", "another")
        for node in site.nodes:
            done = f"grep -q :another {DATA}.vigil/pgpass && grep -q 9MB {DATA}/postgresql.auto.conf"
            sh(lab, node, f"timeout 120 sh -c 'until {done}; do sleep 1; done'")
        assert [sh(lab, node, f"head -1 {DATA}/postmaster.pid") for node in site.nodes] == servers
        assert "has every committed row" in lab.crm("n2", "database", "status").stdout
