"""An upgrade in maintenance restarts no service. Afterwards the keepers are replaced."""

import pytest
from data_faults import folders
from data_faults.services import SERVICES, sh
from data_faults.site import built
from data_faults.trial import Recovery, Trial
from test_data_faults import survives
from test_earlier_version import start_earlier, stop, unpack

RELEASE = "ac50b573"
pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.needs("root", "namespaces", "nft", f"commit:{RELEASE}"),
    pytest.mark.timeout(1500),
]


def case(name, *needs):
    return pytest.param(name, id=name, marks=pytest.mark.needs(*needs))


@pytest.mark.parametrize(
    "name",
    [
        case("postgresql", "/usr/lib/postgresql"),
        case("mariadb", "mariadbd", "mariadb-backup"),
        case("folders", "rsync"),
    ],
)
def test_the_services_run_on_and_get_new_keepers(name):
    service, kind = (folders.SERVICE, folders.FolderTrial) if name == "folders" else (SERVICES[name], Trial)
    running = {}

    def set_up(lab):
        code = unpack(lab, RELEASE)
        stop(lab)
        running.update({node: start_earlier(lab, node) for node in lab.lab.nodes})
        lab.wait_formed()
        with pytest.MonkeyPatch.context() as patched:
            patched.setenv("PYTHONPATH", str(code))
            service.set_up(lab)

    with built(service._replace(set_up=set_up)) as site:
        lab = site.lab

        def said(node, line):
            ended = lab.crm(node, *line.split(), check=False)
            return " ".join(f"{ended.stdout} {ended.stderr}".split())

        def leave(node):
            lab.crm(node, "cluster", "stop")
            running[node].wait(timeout=site.limit_s)

        def come_back(node):
            lab.ask("start-vigild", node=node)
            lab.wait_formed()
            lab.wait_idle(node)

        def servers():
            return [sh(lab, node, "pgrep -ox 'postgres|mariadbd' || true") for node in site.nodes]

        survives(site, "served", kind)
        old = Recovery(site).primary()
        new, before = lab.other(old), servers()
        lab.crm(new, "--force", "maintenance", "on")
        leave(new)
        come_back(new)
        assert "Mixed versions" in said(new, "status")
        leave(old)
        come_back(old)

        lab.wait(lambda: said(new, "status").count("older than its package") >= 2, "the keepers are not shown")
        assert "would not start a new keeper" in said(new, "cluster renew-keepers")
        lab.crm(new, "maintenance", "off")
        lab.wait_idle(new)
        for node in (new, old):
            assert "has a new keeper" in said(node, "cluster renew-keepers")
            assert "/earlier " not in sh(lab, node, "pgrep -af 'agents.*keepe[r]'")
        assert "older than its package" not in said(new, "status")
        assert "promote_0" not in sh(lab, new, "cibadmin -Q -o status"), "the history has begun with the upgrade"
        if name == "postgresql":
            lab.crm(new, "--wait", "database", "set", "db", "work_mem=9MB")
        survives(site, "served", kind)
        assert servers() == before
        assert Recovery(site).primary() == old and not lab.fenced_since(0)
