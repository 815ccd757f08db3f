"""No file and no earlier version changes what the cluster owns, or loses a secret that it does not show."""

from collections.abc import Callable

import pytest
from lxml.etree import _Element

from crm.admin.editing import difference
from crm.admin.editing.configuration import Configuration, ConfigurationError, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.editing.rollback import rolled_back
from crm.admin.verbs.secrecy import Secrets
from crm.cib import operations, ownership, windows, xml
from crm.cib.records import certificates
from crm.cib.replication.saved_copy import with_present_certificates

FILE = """
node 1: n1 attributes site=east
node 2: n2
primitive db ocf:site:Db params url="pg://app:first@db/shop" meta priority=1
property stonith-enabled=false
"""


def loaded(cib: _Element, text: str, mode: Mode = Mode.REPLACE) -> _Element:
    configuration = Configuration(cib)
    configuration.apply(parse(text), mode)
    return configuration.root


def at_work(user: str, primary: str, window_end: str = "") -> _Element:
    records = f"""
        property redis_replication: db_REPL_INFO={primary}
        property dc-version={primary}
        node n1 attributes db-data-status={"LATEST" if primary == "n1" else "DISCONNECT"}
        node n2 attributes db-data-status={"LATEST" if primary == "n2" else "DISCONNECT"}"""
    cib = loaded(loaded(xml.empty(), FILE), records, Mode.CREATE)
    certificates.add(cib, certificates.Listed(user.encode().hex(), user, "2999-01-01"), "2000-01-01")
    for tag, scope in zip(("crm_config", "node", "primitive"), windows.Scope, strict=True) if window_end else ():
        windows.open_window(next(cib.iter(tag)), scope, window_end)
    return cib


def as_xml(now: _Element, then: _Element) -> _Element:
    configuration = Configuration(now)
    configuration.replace_with(then, keep=tuple(ownership.Kind))
    return configuration.root


WAYS: dict[str, Callable[[_Element, _Element], _Element]] = {
    "written file": lambda now, _: loaded(now, FILE),
    "saved file": lambda now, then: loaded(now, Configuration(then).text()),
    "update": lambda now, then: loaded(now, Configuration(then).text(hide_secrets=True), Mode.UPDATE),
    "xml": as_xml,
    "rollback": rolled_back,
}


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize(
    ("end_then", "end_now"), [("", "2999-01-01"), ("2999-01-01", ""), ("2998-01-01", "2999-01-01")]
)
def test_a_copy_of_the_same_services_changes_nothing(way: str, end_then: str, end_now: str) -> None:
    now = at_work("alice", "n2", end_now)
    assert xml.to_text(WAYS[way](now, at_work("revoked", "n1", end_then))) == xml.to_text(now)


def test_changed_objects_keep_their_windows_and_records() -> None:
    now = at_work("alice", "n2", "2999-01-01")
    after = loaded(now, FILE.replace("east", "west").replace("priority=1", "priority=2"))
    assert xml.to_text(after) == xml.to_text(now).replace("east", "west").replace('value="1"', 'value="2"')


def test_a_new_cluster_takes_the_records_but_not_the_certificates() -> None:
    text = Configuration(loaded(xml.empty(), Configuration(at_work("alice", "n2")).text())).text()
    assert "db_REPL_INFO=n2" in text and "LATEST" in text and "alice" not in text


@pytest.mark.parametrize("tag", ["cib", "configuration", "crm_config"])
def test_a_replaced_document_neither_gives_nor_takes_certificates(tag: str) -> None:
    now = at_work("alice", "n1")
    given = operations.Operation(operations.Kind.REPLACE, xml.to_text(next(at_work("revoked", "n1").iter(tag))))
    after = operations.trial(now, with_present_certificates(now, given))
    assert isinstance(after, _Element) and certificates.listed(after) == certificates.listed(now)


def test_a_changed_secret_is_a_difference_without_its_values() -> None:
    now = loaded(xml.empty(), FILE)
    lines = difference.unified(now, loaded(now, FILE.replace("first", "second")), ("a", "b"))
    assert lines == ["--- a", "+++ b", "+url of db gets a new value, which stays hidden"]


def test_an_edited_url_keeps_its_hidden_password() -> None:
    edited = FILE.replace("first@db", "******@other")
    assert "pg://app:first@other/shop" in xml.to_text(loaded(loaded(xml.empty(), FILE), edited))
    with pytest.raises(ConfigurationError, match="there is no old value"):
        loaded(xml.empty(), edited)


def test_a_webhook_is_hidden_and_keeps_its_path_when_its_host_is_edited() -> None:
    now = loaded(xml.empty(), "alert a webhook to https://one/first to https://two/second")
    assert "second" not in xml.to_text(Secrets(now).hidden(now))
    remaining = loaded(now, "alert a webhook to https://two/******")
    assert "https://two/second" in xml.to_text(remaining)
    assert "https://new/second" in xml.to_text(loaded(remaining, "alert a webhook to https://new/******"))
    with pytest.raises(ConfigurationError, match="there is no old value"):
        loaded(xml.empty(), "alert a webhook to https://two/******")


def test_the_remaining_recipient_keeps_its_own_password() -> None:
    now = loaded(xml.empty(), 'alert a webhook to "http://u:first@one" to "http://u:second@two"')
    assert "u:second@two" in xml.to_text(loaded(now, 'alert a webhook to "http://u:******@two"'))


def test_records_that_a_file_cannot_change_are_named() -> None:
    now = loaded(at_work("alice", "n2"), "node n1 attributes master-db=5 master-site=east", Mode.CREATE)
    text = "node n1 attributes master-db=6 master-site=west db-data-status=DISCONNECT\nproperty dc-version=0"
    assert ownership.overruled((each.element for each in parse(text)), now) == ["master-db"]
    assert "west" in xml.to_text(loaded(now, text, Mode.UPDATE))


@pytest.mark.parametrize("mode", [Mode.REPLACE, Mode.UPDATE])
@pytest.mark.parametrize(
    ("written", "sizes"),
    [
        ("", {"cpu": "2", "hv_memory": "4096"}),
        ("utilization cpu=8 gpu=1", {"cpu": "8", "gpu": "1", "hv_memory": "4096"}),
        ("params autoset_utilization_cpu=false", {"hv_memory": "4096"}),
    ],
)
def test_the_size_that_an_agent_has_measured_stays_unless_a_file_names_it(
    mode: Mode, written: str, sizes: dict[str, str]
) -> None:
    machine = "primitive vm ocf:heartbeat:VirtualDomain"
    measured = loaded(xml.empty(), f"{machine} utilization cpu=2 hv_memory=4096 disks=3")
    once = loaded(measured, f"{machine} {written}", mode)
    assert {pair.get("name"): pair.get("value") for pair in once.iterfind(".//utilization/nvpair")} == sizes
    assert xml.to_text(loaded(once, f"{machine} {written}", mode)) == xml.to_text(once)
