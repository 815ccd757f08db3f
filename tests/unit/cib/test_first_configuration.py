"""The configuration with which a new cluster begins."""

from __future__ import annotations

from pathlib import Path

import pytest

from crm.cib import first, looks, nvpairs, ownership, xml
from crm.cib.settings import Reader
from crm.cib.store import CibStore


@pytest.fixture
def new(tmp_path: Path):
    first.save(CibStore(tmp_path), "site")
    return CibStore(tmp_path).load().document


def test_each_id_is_used_once(new) -> None:
    ids = new.xpath("//@id")
    assert sorted(ids) == sorted(set(ids))


def test_only_a_new_cluster_recovers_from_a_second_copy(new) -> None:
    assert looks.recovers(Reader(new))
    assert not looks.recovers(Reader(xml.empty("upgraded")))


def test_the_administrator_can_choose_reports(new) -> None:
    nvpairs.put(new, xml.section(new, "crm_config"), nvpairs.OPTIONS, "spare-check-action", "report")
    assert not looks.recovers(Reader(new))


def test_a_file_that_replaces_the_configuration_keeps_the_default(new) -> None:
    replaced = xml.empty("site")
    ownership.carry_over(new, replaced, (ownership.Kind.RECORD,))
    assert looks.recovers(Reader(replaced))
