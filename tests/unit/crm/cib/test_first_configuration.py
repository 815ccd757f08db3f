"""The configuration with which a new cluster begins."""

from pathlib import Path

import pytest

from crm.cib import nvpairs, ownership, xml
from crm.cib.records import reprobes
from crm.cib.replication import initial
from crm.cib.replication.store import CibStore
from crm.cib.settings import Reader


@pytest.fixture
def new(tmp_path: Path):
    initial.save(CibStore(tmp_path), "site")
    return CibStore(tmp_path).load().document


def test_each_id_is_used_once(new) -> None:
    ids = new.xpath("//@id")
    assert sorted(ids) == sorted(set(ids))


def test_only_a_new_cluster_recovers_from_a_second_copy(new) -> None:
    assert reprobes.recovers(Reader(new))
    assert not reprobes.recovers(Reader(xml.empty("upgraded")))


def test_the_administrator_can_choose_reports(new) -> None:
    nvpairs.put(new, xml.section(new, "crm_config"), nvpairs.OPTIONS, "spare-check-action", "report")
    assert not reprobes.recovers(Reader(new))


def test_a_file_that_replaces_the_configuration_keeps_the_default(new) -> None:
    replaced = xml.empty("site")
    ownership.carry_over(new, replaced, (ownership.Kind.RECORD,))
    assert reprobes.recovers(Reader(replaced))
