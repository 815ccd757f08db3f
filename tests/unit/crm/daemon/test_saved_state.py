"""What a crm keeps for its successor is up to date, or missing."""

from pathlib import Path

from crm.daemon.base.saved_state import SavedValues


def test_values_that_cannot_be_replaced_are_not_left_behind(tmp_path: Path) -> None:
    off = SavedValues(tmp_path / "nodes-off.json")
    off.save({"n2": True})
    assert off.load() == {"n2": True}
    (tmp_path / "nodes-off.json.new").mkdir()  # no new file can be written, as in a full /run
    off.save({})
    assert off.load() == {}
