"""What a node remembers after a clean shutdown."""

from __future__ import annotations

from pathlib import Path

from crm.daemon.saved_state import SavedState


def test_a_node_that_leaves_remembers_only_what_runs_on(tmp_path: Path) -> None:
    saved = SavedState(tmp_path)
    saved.attributes.save({"shutdown": "1"})
    saved.places.save({"db promoted": True, "web": False})
    saved.leave()
    assert (saved.attributes.load(), saved.places.load()) == ({}, {"db promoted": True})


def test_a_node_that_has_stopped_everything_leaves_no_file(tmp_path: Path) -> None:
    saved = SavedState(tmp_path)
    saved.places.save({"web": False})
    saved.leave()
    assert list(tmp_path.iterdir()) == []
