"""Values that keepalived ignores: the import uses keepalived's default, and its note has the line."""

from pathlib import Path

import pytest
from keepalived_sample import TEXT, imported


@pytest.mark.parametrize(
    ("block", "line"),
    [
        ("vrrp_script probe {", "interval 0"),
        ("vrrp_script probe {", "interval 1,5"),
        ("vrrp_script probe {", "timeout 10s"),
        ("vrrp_script probe {", "rise 0"),
        ("vrrp_script probe {", "fall two"),
        ("vrrp_script probe {", "weight -254"),
        ("vrrp_instance V {", "state MASTR"),
        ("vrrp_instance V {", "advert_int 0"),
        ("vrrp_instance V {", "advert_int 1,5"),
        ("vrrp_instance V {", "down_timer_adverts 101"),
        ("virtual_server 192.0.2.7 25 {", "lb_algo roundrobin"),
        ("virtual_server 192.0.2.7 25 {", "lb_kind dr"),
        ("virtual_server 192.0.2.7 25 {", "delay_loop 6s"),
        ("virtual_server 192.0.2.7 25 {", "persistence_timeout 0"),
        ("real_server 10.0.0.2 25 {", "weight heavy"),
        ("HTTP_GET {", "connect_timeout 0"),
        ("HTTP_GET {", "connect_port smtp"),
        ("url {", "status_code 200,302"),
    ],
)
def test_an_invalid_value_counts_as_absent_and_is_named(tmp_path: Path, block: str, line: str) -> None:
    usual, before = imported(tmp_path, TEXT)
    result, notes = imported(tmp_path, TEXT.replace(block, f"{block}\n{line}"))
    assert result == usual
    place = TEXT[: TEXT.index(block)].count("\n") + 2
    assert [note for note in notes if f"line {place}: {line}: expected" in note and "ignored, as by keepalived" in note]
    assert len(notes) == len(before) + 1


@pytest.mark.parametrize("line", ["fall 2 rise 3", "interval 2 seconds"])
def test_words_behind_a_value_are_named(tmp_path: Path, line: str) -> None:
    _, notes = imported(tmp_path, TEXT.replace("vrrp_script probe {", f"vrrp_script probe {{\n{line}"))
    assert any(f"line 2: {line} of vrrp_script probe: 2 counts; " in note for note in notes)


def test_a_weight_of_the_own_interface_changes_nothing(tmp_path: Path) -> None:
    result, notes = imported(
        tmp_path, TEXT.replace("track_script", "track_interface {\n  eth0 weight 20\n }\n track_script")
    )
    assert "rule -100000: link-eth0 eq 0" in result and "rule 20" not in result
    assert any("eth0 weight 20 of track_interface: eth0 is the instance's own interface" in note for note in notes)


@pytest.mark.parametrize(("value", "mails"), [("", True), ("yes", True), ("off", False)])
def test_a_switch_that_is_off_sends_no_mail(tmp_path: Path, value: str, mails: bool) -> None:
    general = "global_defs {\n notification_email {\n  a@example.org\n }\n}\n"
    text = TEXT[: TEXT.index("virtual_server 1")].replace("interface eth0", f"interface eth0\n smtp_alert {value}")
    result, _ = imported(tmp_path, general + text)
    assert ("to a@example.org" in result) is mails


def test_sctp_stays_sctp_and_udp_servers_are_checked_by_tcp(tmp_path: Path) -> None:
    result, _ = imported(tmp_path, TEXT.replace("protocol TCP", "protocol SCTP"))
    assert "protocol=sctp" in result and "check_port=25" in result
