"""Records are state: they end with their resource, and do not count as changes of the configuration."""

import json
from copy import deepcopy

import pytest

from agents.common.formats.replication_record import parse
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse as statements
from crm.admin.editing.rollback import rolled_back
from crm.admin.verbs.edit_costs import losses
from crm.cib import difference, operations, xml
from crm.cib.operations import Kind, Operation
from crm.cib.replication import wire
from crm.cib.replication.record_changes import as_state
from crm.cib.replication.replica import durable_bytes
from crm.cib.replication.store import KEEP_RECORDS, CibStore
from crm.policy.replicas import lifetime

NOW = 1_800_000_000
FILES = "primitive own ocf:vigil:Folders params paths=/srv/shop service=shop"
DATABASE = "primitive own ocf:vigil:PostgreSQL params pgdata=/srv/db first_primary=n1"
MARIADB = "rsc_template base ocf:vigil:MariaDB\nprimitive own @base params datadir=/srv/db"
RECORD = "primary=n1 standbys=n2 mode=sync database=d era=7 serial={}"


def edited(cib, text, mode=Mode.REPLACE):
    configuration = Configuration(cib, deepcopy(cib))
    configuration.apply(statements(f"primitive shop ocf:vigil:Dummy\n{text}"), mode)
    return configuration.root


def stored(serial=3):
    pair = f'<nvpair id="own_replication-own-copies" name="own-copies" value="{RECORD.format(serial)}"/>'
    holder = f'<cluster_property_set id="own_replication">{pair}</cluster_property_set>'
    stamp = (("update-client", "ocf:vigil:Folders"), ("update-user", "root"))
    return Operation(Kind.MODIFY, holder, "crm_config", allow_create=True, stamp=stamp)


def cluster(text):
    cib = edited(xml.empty("demo"), text)
    operations.apply(cib, stored())
    return cib


def as_steps(cib, wanted):
    return Operation(Kind.TRANSACTION, steps=tuple(difference.operations(cib, wanted)))


def as_whole(_, wanted):
    return Operation(Kind.REPLACE, xml.to_text(xml.section(wanted, xml.CONFIGURATION)), xml.CONFIGURATION)


def commit(cib, wanted, form=as_steps):
    result = operations.apply(cib, lifetime.with_void_records(cib, form(cib, wanted), NOW))
    assert isinstance(result, operations.Applied), result


def record(cib, name="own"):
    return cib.find(f".//nvpair[@name='{name}-copies']").get("value")


@pytest.mark.parametrize("form", [as_steps, as_whole])
@pytest.mark.parametrize("text", [FILES, DATABASE, MARIADB])
def test_a_record_is_void_when_its_resource_comes_back(text, form):
    cib = cluster(text)
    saved = deepcopy(cib)
    commit(cib, edited(cib, f"{text} meta priority=1"), form)
    assert not lifetime.doubt(cib, "own")
    commit(cib, edited(cib, ""), form)
    commit(cib, saved if form is as_whole else rolled_back(cib, saved), form)
    assert "does not know which copy" in lifetime.doubt(cib, "own")
    if text == FILES:
        assert parse(record(cib)).entitled == ("",) and parse(record(cib)).era == NOW
    else:
        assert record(cib) == f"{RECORD.format(3)} restored=true void=true"


def test_new_folders_outrank_old_notes_but_a_new_database_has_no_record():
    for text, count in ((FILES, 1), (DATABASE, 0)):
        cib = xml.empty("demo")
        commit(cib, edited(cib, text))
        assert len(cib.findall(".//nvpair[@name='own-copies']")) == count


@pytest.mark.parametrize("text", [FILES, DATABASE])
def test_a_rename_takes_the_record_along_and_costs_nothing(text):
    cib = cluster(text)
    wanted = edited(cib, text.replace("own", "new"))
    assert losses.of_edit(cib, wanted) == ()
    commit(cib, wanted)
    assert record(cib, "new") == RECORD.format(3)


def test_the_review_names_the_end_of_a_replication_and_its_return():
    assert (
        "replication of the database ends" in losses.of_edit(cluster(DATABASE), edited(cluster(DATABASE), ""))[0].text
    )
    without = edited(cluster(FILES), "")
    assert "The mirror of /srv/shop ends" in losses.of_edit(cluster(FILES), without)[0].text
    assert "crm protect shop --source NODE" in losses.of_edit(without, edited(without, FILES))[0].text


def test_a_restored_record_is_a_doubt():
    cib = cluster(DATABASE)
    cib.find(".//nvpair[@name='own-copies']").set("value", f"{RECORD.format(3)} restored=true")
    assert "another node may have followed" in lifetime.doubt(cib, "own")


def test_a_record_keeps_the_author_of_the_last_change_and_has_its_own_in_the_events():
    cib = cluster(FILES)
    cib.set("update-user", "alice")
    sent = wire.operation_from_json(wire.operation_to_json(as_state(stored(4))))
    assert operations.apply(cib, sent).durable
    assert (cib.get("update-user"), record(cib), sent.author) == ("alice", RECORD.format(4), stored().stamp)


def test_a_client_cannot_hide_another_change_as_a_record():
    for old, new in (('id="own_replication"', 'id="options"'), ('name="own-copies"', 'name="certificate-x"')):
        other = Operation(Kind.MODIFY, stored().xml.replace(old, new), "crm_config", stamp=stored().stamp)
        assert as_state(other) is other


def busy_store(folder, keep):
    store, cib = CibStore(folder, keep=keep), cluster(FILES)
    store.load()
    for change in range(4):
        commit(cib, edited(cib, f"{FILES} meta priority={change}"))
        for serial in range(20):
            store.save(data := durable_bytes(cib), xml.version(cib), xml.digest(data))
            operations.apply(cib, stored(10 + serial))
    return store


def test_records_do_not_push_the_users_versions_out_of_the_history(tmp_path):
    found = busy_store(tmp_path, keep=10).history()
    assert [each.serial for each in found if not each.only_records] == [61, 41, 21, 1]
    assert [each.serial for each in found if each.only_records] == [*range(80, 79 - KEEP_RECORDS, -1), 60, 40, 20]
    (tmp_path / "cib.xml").write_text("torn")
    assert record(CibStore(tmp_path).load().document) == RECORD.format(27)


def test_the_oldest_versions_still_go_and_signatures_of_an_earlier_version_are_understood(tmp_path):
    busy_store(tmp_path, keep=2)
    for path in tmp_path.glob("*.sig"):
        path.write_text(json.dumps({k: v for k, v in json.loads(path.read_text()).items() if k != "content"}))
    assert [each.serial for each in CibStore(tmp_path).history() if not each.only_records] == [61, 41]
