"""The recording client and its judge find what they are meant to find."""

import subprocess
import sys
from pathlib import Path

import recording
from recording import Write


def row(client: str, nodes: str, start: float = 0) -> list[Write]:
    """One write each second. Each letter is the node that acknowledges it, and a dot is a failure."""
    return [Write(client, n, start + n, start + n + 0.1, by.strip(".")) for n, by in enumerate(nodes)]


def written(file: Path) -> str:
    words = [str(file), "--client", "a", "--count", "3", "--interval", "0"]
    return subprocess.check_output([sys.executable, "-IS", recording.__file__, *words], text=True)


def test_only_an_acknowledged_write_can_be_lost() -> None:
    assert [write.key for write in recording.lost(row("a", "x.x."), ["aw0", "aw3"])] == ["aw2"]


def test_a_switch_there_and_back_has_no_rivals() -> None:
    assert recording.rivals(row("a", "xx...xx") + row("b", "..yy...", 0.5) + row("c", "xxyyxx", 0.7)) == []


def test_one_write_beside_a_serving_node_is_a_rival() -> None:
    late = row("b", "..y.", 0.5)
    assert recording.rivals(row("a", ".xxx") + late) == [("x", late[2])]


def test_an_acknowledgement_that_was_long_on_its_way_is_no_rival() -> None:
    assert recording.rivals([*row("a", "..xxx"), Write("b", 1, 0, 3, "y")]) == []


def test_a_gap_may_last_until_the_end() -> None:
    assert round(recording.longest_gap_s(row("a", "x..xx"), 0, 5)) == 3
    assert round(recording.longest_gap_s(row("a", "x..xx"), 0, 9)) == 5


def test_lines_after_a_torn_one_are_found(tmp_path: Path) -> None:
    file = tmp_path / "lines"
    file.write_text("torn\0")
    writes = recording.parse(written(file) + '["a", 4')
    assert len(recording.acknowledged(writes)) == 3 and recording.lost(writes, file.read_text().split()) == []


def test_nothing_is_acknowledged_without_the_file(tmp_path: Path) -> None:
    assert [write.by for write in recording.parse(written(tmp_path / "lines"))] == ["", "", ""]
