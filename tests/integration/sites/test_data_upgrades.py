"""The databases and folders of the last release are upgraded node by node, while clients record their writes."""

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


def case(name, service, kind, lasting, *needs):
    """`lasting`: files that only a new copy would replace."""
    return pytest.param(service, kind, lasting, id=name, marks=pytest.mark.needs(*needs))


@pytest.mark.parametrize(
    ("service", "kind", "lasting"),
    [
        case(
            "postgresql",
            SERVICES["postgresql"],
            Trial,
            "/var/lib/postgresql/*/main/base/1/PG_VERSION",
            "/usr/lib/postgresql",
        ),
        case("mariadb", SERVICES["mariadb"], Trial, "/var/lib/mysql/app/*", "mariadbd", "mariadb-backup"),
        case(
            "folders",
            folders.SERVICE,
            folders.FolderTrial,
            f"{folders.LOGS}/* {folders.FOLDER}/*/addressw[1-3]",
            "rsync",
        ),
    ],
)
def test_no_write_is_lost_and_no_copy_is_made(service, kind, lasting):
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

        def files():
            return [sh(lab, node, f"stat -c '%n %i %w' {lasting}") for node in site.nodes]

        def with_earlier_keeper():
            return [node for node in site.nodes if "/earlier " in sh(lab, node, "pgrep -af 'agents.*keepe[r]'")]

        def upgrade(node):
            lab.crm(node, "--force", "cluster", "stop")
            running[node].wait(timeout=site.limit_s)
            lab.ask("start-vigild", node=node)
            lab.wait_formed()

        survives(site, "served served served", kind)
        assert with_earlier_keeper() == list(site.nodes)
        primary = Recovery(site).primary()
        before = files()

        upgrade(lab.other(primary))
        survives(site, "switchover:1", kind)  # Each version is the primary of the other one.
        assert with_earlier_keeper() == [primary]
        survives(site, "switchover:1", kind)
        upgrade(primary)
        survives(site, "switchover:1", kind)
        assert with_earlier_keeper() == []
        assert files() == before
        assert not site.missed and not lab.fenced_since(0)

        survives(site, "crash:0 served", kind)
