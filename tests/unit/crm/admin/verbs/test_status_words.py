"""A repeated message of an agent is printed once."""

import pytest

from crm.health.status.words import for_several, once, where_mounted

LINE = "bind() to 0.0.0.0:80 failed (98: Address already in use)"


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        (f"{LINE} {LINE} {LINE}", LINE),
        (f"start failed: {LINE} {LINE} bind() to 0.0…", f"start failed: {LINE}"),
        (f"{LINE} {LINE} still could not bind()", f"{LINE} still could not bind()"),
        ("no no no", "no no no"),
        ("", ""),
    ],
)
def test_repetitions_are_left_out(text: str, shown: str) -> None:
    assert once(text) == shown


def test_the_same_message_of_several_nodes_is_one_sentence() -> None:
    same = [f"{node} cannot ping 10.0.0.1 (pingd is 0 on {node}, set by gw)" for node in ("n1", "n2")]
    assert for_several(same, ["n1", "n2", "n10"]) == [
        "n1 and n2 cannot ping 10.0.0.1 (pingd is 0 on n1 and n2, set by gw)"
    ]
    assert for_several(["n1 is in standby", "n10 is in standby"], ["n1", "n10"]) == ["n1 and n10 are in standby"]
    different = ["n1 has 3 left", "n2 has 4 left", "location constraint l bans it from n1"]
    assert for_several(different, ["n1", "n2"]) == different


def test_a_repair_names_the_node_that_has_the_disk_mounted() -> None:
    assert where_mounted(["n1", "n2"], {"n2": "disk"}) == "n2, where disk is mounted"
    assert where_mounted(["n1"], {"n2": "disk"}) == "n1"
    assert where_mounted(["n1", "n2", "n3"], {}) == "n1, n2 and n3"
