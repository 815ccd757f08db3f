"""Under SELinux, the PID file that `nginx -t` leaves has to get the label of the service's own files."""

import os

import pytest

from agents.common.linux import selinux

OF_VIGIL, OF_SERVICE = b"var_run_t", b"httpd_runtime_t"
TRANSITIONS = {(b"init_t", b"httpd_exec_t", "process"): b"httpd_t", (b"httpd_t", OF_VIGIL, "file"): OF_SERVICE}


@pytest.fixture
def changes(tmp_path, monkeypatch):
    """Mock the kernel's side of SELinux. Return the labels that are set."""
    done = []
    (tmp_path / "systemd").write_bytes(b"init_t")
    monkeypatch.setattr(selinux, "SYSTEMD_CONTEXT", tmp_path / "systemd")
    monkeypatch.setattr(os, "getxattr", lambda path, _: b"httpd_exec_t" if path == "nginx" else OF_VIGIL)
    monkeypatch.setattr(os, "setxattr", lambda _file, _name, label: done.append(label))
    return done


@pytest.mark.parametrize(
    ("name", "labels"), [("empty", [OF_SERVICE]), ("in use", []), ("missing", []), ("link", []), ("hard link", [])]
)
def test_only_an_empty_file_of_its_own_is_handed_over(tmp_path, monkeypatch, changes, name, labels):
    monkeypatch.setattr(selinux, "new_context", lambda *words: TRANSITIONS[words[:3]])
    for each in ("empty", "other"):
        (tmp_path / each).touch()
    (tmp_path / "in use").write_text("42\n")
    (tmp_path / "link").symlink_to("empty")
    (tmp_path / "hard link").hardlink_to(tmp_path / "other")
    selinux.hand_over_empty_file(str(tmp_path / name), "nginx")
    assert changes == labels


def test_nothing_changes_without_selinux(tmp_path, monkeypatch, changes):
    monkeypatch.setattr(selinux, "POLICY", tmp_path / "missing")
    (tmp_path / "empty").touch()
    selinux.hand_over_empty_file(str(tmp_path / "empty"), "nginx")
    assert changes == []
