"""The first configuration of a new cluster has defaults, which must not reach an existing cluster."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from crm import config as configuration
from crm.daemon.cib.replication import Replication
from crm.shell.cluster import first_cib
from crm.shell.cluster.setup import Wanted, build
from crm.shell.session import ShellError


def config_in(folder: Path) -> configuration.Config:
    wanted = Wanted(
        name="web",
        nodes=("alpha=127.0.0.1", "beta=127.0.0.2"),
        this_node="alpha",
        config=folder / "vigil.toml",
        keys=folder / "keys",
        state_dir=str(folder / "state"),
        run_dir=str(folder / "run"),
    )
    return build(wanted)


def stickiness(document: object) -> list[str]:
    return document.xpath("//rsc_defaults//nvpair[@name='resource-stickiness']/@value")  # type: ignore[attr-defined, no-any-return]


def test_a_new_cluster_keeps_services_where_they_are(tmp_path: Path) -> None:
    write = first_cib.written(config_in(tmp_path), None)
    assert write is not None
    write()
    first = Replication(1, "a", tmp_path / "state", "web", Mock())
    assert stickiness(first.document) == ["1"]
    assert first.reports == (), "crm status has nothing to report"
    assert first.standing > Replication(2, "b", tmp_path / "other", "web", Mock()).standing, "a joining node adopts it"


def test_an_existing_configuration_stays_and_a_failed_start_leaves_none(tmp_path: Path) -> None:
    config = config_in(tmp_path)

    def fail() -> None:
        raise ShellError("the daemons do not start")

    write = first_cib.written(config, fail)
    assert write is not None
    with pytest.raises(ShellError):
        write()
    assert not (tmp_path / "state/cib").exists()

    Replication(1, "a", tmp_path / "state", "web", Mock())
    assert first_cib.written(config, fail) is fail
