"""Resources that systemd can start without the cluster are named, with the command that prevents it."""

import os
from pathlib import Path

import pytest

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.cib import xml
from crm.forecast.review import self_starting

UNITS = {
    "docker.service": "ActiveState=inactive\nUnitFileState=disabled\nTriggeredBy=docker.socket",
    "docker.socket": "ActiveState=active\nUnitFileState=enabled\nTriggeredBy=",
    "nginx.service": "ActiveState=active\nUnitFileState=enabled\nTriggeredBy=",
    "backup.service": "ActiveState=inactive\nUnitFileState=static\nTriggeredBy=backup.timer backup.path",
    "backup.timer": "ActiveState=active\nUnitFileState=disabled\nTriggeredBy=",
    "backup.path": "ActiveState=inactive\nUnitFileState=disabled\nTriggeredBy=",
    "called.service": "ActiveState=active\nUnitFileState=static\nTriggeredBy=called.socket",
    "called.socket": "ActiveState=active\nUnitFileState=disabled\nTriggeredBy=",
    "mariadb.service": "Names=mysql.service mariadb.service\nActiveState=active\nUnitFileState=enabled\nTriggeredBy=",
    "mysql.service": "Names=mysql.service mariadb.service\nId=mariadb.service\nActiveState=active\nUnitFileState=enabled\nTriggeredBy=",
    "mysqld.service": "ActiveState=inactive\nUnitFileState=\nTriggeredBy=",
    "everywhere.service": "ActiveState=active\nUnitFileState=enabled\nTriggeredBy=",
}
"""Properties of units, as `systemctl show` prints them."""


@pytest.fixture(autouse=True)
def _systemctl(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Put a systemctl that knows `UNITS` before the real one."""
    for unit, text in UNITS.items():
        (tmp_path / unit).write_text(f"Id={unit}\nNames={unit}\n{text}\n")
    program = tmp_path / "systemctl"
    program.write_text(f'#!/bin/sh\nshift 3\nfor unit; do cat "{tmp_path}/$unit" && echo; done\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    (tmp_path / "resolved.json").write_text("{}")
    monkeypatch.setenv("VIGIL_RUN_DIR", str(tmp_path))


def test_each_unit_that_can_start_by_itself_is_named_with_its_remedy() -> None:
    configuration = Configuration(xml.empty())
    text = "primitive d systemd:docker\nprimitive n lsb:nginx\nprimitive b service:backup\nprimitive c systemd:called.service\n"
    text += "primitive db ocf:heartbeat:mysql\n"
    configuration.apply(parse(f"{text}primitive e systemd:everywhere\nclone all e"), Mode.CREATE)
    told = {item.element: item.message for item in self_starting.find(configuration.root)}
    commands = {element: message.partition("run on each node: ")[2] for element, message in told.items()}
    assert commands == {
        "primitive d": "systemctl disable docker.socket (with --now where the cluster does not run it)",
        "primitive n": "systemctl disable nginx.service (with --now where the cluster does not run it)",
        "primitive db": "systemctl disable mariadb.service (with --now where the cluster does not run it)",
        "primitive b": "systemctl disable backup.timer (with --now where the cluster does not run it)",
    }
    assert [item.element for item in self_starting.find(configuration.root, {"n"})] == ["primitive n"]


def test_the_units_of_a_machine_that_is_no_node_do_not_count(tmp_path: Path) -> None:
    (tmp_path / "resolved.json").unlink()
    configuration = Configuration(xml.empty())
    configuration.apply(parse("primitive n systemd:nginx"), Mode.CREATE)
    assert list(self_starting.find(configuration.root)) == []


def test_a_machine_without_systemd_gets_no_warning(tmp_path: Path) -> None:
    (tmp_path / "systemctl").write_text("#!/bin/sh\necho 'System has not been booted with systemd' >&2; exit 1\n")
    configuration = Configuration(xml.empty())
    configuration.apply(parse("primitive d systemd:docker"), Mode.CREATE)
    assert list(self_starting.find(configuration.root)) == []
