"""The location of shadow CIBs. Old shadows are still found. Root's new shadows go where crmsh and playbooks look."""

import os
from pathlib import Path

import pytest

from crm.api import shadows


@pytest.fixture
def places(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[Path, Path]:
    """Return the user's shadow folder and the shared one."""
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("CIB_shadow_dir", str(tmp_path / "shared"))
    monkeypatch.delenv("CRM_SHADOW_DIR", raising=False)
    own = tmp_path / ".local/state/vigil/shadows"
    own.mkdir(parents=True)
    (tmp_path / "shared").mkdir()
    return own, tmp_path / "shared"


def test_new_shadows_are_shared_and_old_ones_are_found(places: tuple[Path, Path]) -> None:
    own, shared = places
    assert shadows.path_of("new") == f"{shared}/shadow.new"
    assert shadows.base_of("new") == f"{shared}/.base.new"
    (own / "old.xml").write_text("")
    (shared / "shadow.new").write_text("")
    (shared / ".base.new").write_text("")
    assert shadows.path_of("old") == f"{own}/old.xml"
    assert shadows.base_of("old") == f"{own}/old.base"
    assert shadows.names() == ["new", "old"]


def test_a_configured_folder_holds_all_shadows(places: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CRM_SHADOW_DIR", "/x")
    assert (shadows.path_of("a"), shadows.base_of("a")) == ("/x/a.xml", "/x/a.base")


def test_only_root_uses_the_shared_folder(places: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("CIB_shadow_dir")
    for uid, folder in ((0, "/var/lib/pacemaker/cib/shadow.a"), (1000, f"{places[0]}/a.xml")):
        monkeypatch.setattr(os, "geteuid", lambda uid=uid: uid)
        assert shadows.path_of("a") == folder


@pytest.mark.parametrize("name", ["", "../x", ".x", "live", "a/b"])
def test_invalid_names(name: str) -> None:
    with pytest.raises(ValueError, match="cannot be the name"):
        shadows.path_of(name)
