"""An edit needs the name of a risk only if it newly lets something run twice, or lets a switch lose writes."""

import pytest

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib import xml
from crm.forecast.review.command import Review

STOPPED = "meta target-role=Stopped"
IP = "ocf:heartbeat:IPaddr2 params ip=192.0.2.9"
A, B = f"primitive a {IP}", "primitive b ocf:vigil:IPaddr params ip=192.0.2.9/24"
OTHER = "primitive x ocf:vigil:Stateful"
REDIS = "primitive db ocf:heartbeat:redis"
PGSQL = "primitive db ocf:heartbeat:pgsql params master_ip=192.0.2.9 rep_mode={}\nclone dbs db meta promotable=true notify=true"
BOUND = "colocation with inf: a dbs:Promoted"
STAYS = "order stays Optional: dbs:demote a:stop symmetrical=false"


def mount(name: str, device: str, directory: str = "/srv") -> str:
    return f"primitive {name} ocf:heartbeat:Filesystem params device={device} directory={directory} fstype=ext4"


def beside(primary: str) -> str:
    return f"colocation ca inf: a {primary}\ncolocation cb inf: b {primary}"


def configured(text: str) -> Configuration:
    made = Configuration(xml.empty())
    made.apply(parse(f"node 1: n1\nnode 2: n2\n{text}"), Mode.CREATE)
    return made


def names(before: str, after: str) -> set[str]:
    return {each.code for each in Review(configured(before).root, configured(after).root).risks()}


RISKY = [
    (f"{A}\n{B}", "multiple-active"),
    (f"{A}\nclone c a", "multiple-active"),
    (f"{A}\n{B}\n{OTHER}\nclone xs x\n{beside('xs')}", "multiple-active"),
    (f"{mount('a', '/dev/sdb')}\n{mount('b', '/dev/sdc', '/srv/')}", "multiple-active"),
    (f"{mount('a', '/dev/sdb')}\n{mount('b', '/dev/sdb', '/b')}\n{OTHER}\nclone xs x\n{beside('xs')}", "multiple-active"),
    (f"{REDIS}\nclone dbs db meta promotable=true", "replica-behind"),
    (f"{PGSQL.format('async')}\n{A}\n{BOUND}", "replica-behind"),
    (f"{PGSQL.format('async')}\n{A}\n{STAYS}\norder up Mandatory: dbs:promote a:start", "replica-behind"),
]  # fmt: skip


@pytest.mark.parametrize(("text", "code"), RISKY)
def test_a_new_risk_needs_its_name(text: str, code: str) -> None:
    assert names("", text) == {code}


@pytest.mark.parametrize("text", [f"{A}\n{B}", f"{mount('a', '/dev/sdb')}\n{mount('b', '/dev/sdc')}"])
def test_a_stopped_twin_needs_the_name_when_it_starts(text: str) -> None:
    assert names(f"{text} {STOPPED}", text) == {"multiple-active"}


def test_a_database_without_notifications_that_is_there_already_starts_again() -> None:
    text = f"{REDIS}\nclone dbs db meta promotable=true"
    assert names(f"{text} target-role=Stopped", text) == set()


@pytest.mark.parametrize("text", [text for text, _ in RISKY])
def test_a_risk_that_is_there_already_blocks_no_other_edit(text: str) -> None:
    assert names(text, f"{text}\nprimitive web ocf:vigil:Dummy") == set()
    renamed = configured(text)
    renamed.rename(*(("db", "store") if "primitive db" in text else ("a", "first")))
    assert not Review(configured(text).root, renamed.root).risks()


@pytest.mark.parametrize(
    "text",
    [
        f"{A}\n{B} {STOPPED}",
        f"{A}\n{B}\ngroup g a b",
        f"{A}\n{B}\n{OTHER}\n{beside('x')}",
        f"{A}\n{B}\n{OTHER}\nclone xs x meta promotable=true\n{beside('xs:Promoted')}",
        f"{A}\n{B}\nlocation la a -inf: n2\nlocation lb b -inf: n2",
        f"{A} network_namespace=one\nprimitive b {IP} network_namespace=two",
        f"{A} nic=lo\nclone c a",
        f"{A} nic=dummy0\nclone c a",
        f"{A}\nclone c a meta globally-unique=true",
        "primitive a ocf:vigil:RoutedAddress params ip=192.0.2.9\nprimitive b ocf:vigil:RoutedAddress params ip=192.0.2.9",
        f"{mount('a', '/dev/sdb')}\n{mount('b', '/dev/sdc')} {STOPPED}",
        f"{mount('a', '/dev/sdb')}\n{mount('b', '/dev/sdc')}\ncolocation apart -inf: a b",
        f"{mount('a', '/dev/sdb')}\n{mount('b', '/dev/sdc', '/srv/b')}",
        f"{REDIS}\nclone dbs db meta promotable=true clone-max=1",
        f"{REDIS}\nclone dbs db meta promotable=true\nrsc_defaults notify=true",
        f"{PGSQL.format('async')}\n{A}",
        f"{PGSQL.format('async')}\n{A}\n{BOUND}\n{STAYS}",
        f"{PGSQL.format('sync')}\n{A}\n{BOUND}",
    ],
)
def test_a_harmless_configuration_needs_no_name(text: str) -> None:
    assert names("", text) == set()
