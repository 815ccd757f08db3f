"""The settings and forms that keepalived.conf(5) of version 2.4 has added."""

from pathlib import Path

import pytest
from test_change_over_files import imported, instance

from crm.workflows.migration.importing import detect, write
from crm.workflows.migration.importing.result import ImportResult, NotUnderstoodError


def read(folder: Path, text: str) -> ImportResult:
    (folder / "keepalived.conf").write_text(text)
    return write.joined(detect.read([folder / "keepalived.conf"]))


@pytest.mark.parametrize("between", ["\n", " "])
def test_the_key_of_auth_hmac_is_in_no_output(tmp_path: Path, between: str) -> None:
    found = read(tmp_path, instance(between.join(("auth_hmac {", "key 1 hex:c0ffee", "active_key 1", "}"))))
    notes = "\n".join(map(str, found.notes))
    assert "do not sign VRRP" in notes and "not a keyword" not in notes
    assert found.change_over and "c0ffee" not in notes + write.site_crm(found) + found.change_over.text()


@pytest.mark.parametrize(
    ("lines", "wanted"),
    [
        ("interval 0.5", ("interval=1s", "timeout=5 ")),
        ("interval 7.25", ("interval=8s", "timeout=8 ")),
        ("interval 2\ntimeout 0.2", ("interval=2s", "timeout=1 ")),
        ("user web :staff", ('user="web staff"',)),
        ("user web :", ("user=web ",)),
    ],
)
def test_a_script_has_fractions_of_a_second_and_groups(tmp_path: Path, lines: str, wanted: tuple[str, ...]) -> None:
    text = f"vrrp_script s {{\nscript /bin/true\n{lines}\n}}\n" + instance("track_script {\ns\n}")
    shown = imported(tmp_path, text, text)[0].text().replace("\n", " ")
    assert [each for each in wanted if each not in shown] == []


def test_the_longer_of_the_two_delays_holds(tmp_path: Path) -> None:
    found = read(tmp_path, "global_defs {\nvrrp_startup_delay 5\nvrrp_delay_after_boot 15.5\n}\n" + instance())
    timers = found.settings["timers"]
    assert timers["initdead_ms"] - timers["deadtime_ms"] == 15500


def test_a_recipient_has_a_display_name(tmp_path: Path) -> None:
    mail = 'global_defs {\nsmtp_alert\nnotification_email {\na@example.com "My admin <b@example.com>"\n}\n}\n'
    assert "to a@example.com,b@example.com" in write.site_crm(read(tmp_path, mail + instance()))


def test_a_variable_of_keepaliveds_environment_is_reported(tmp_path: Path) -> None:
    notes = read(tmp_path, instance("notify ${_ENV HOOKS}/notify")).notes
    assert any("line 4: ${_ENV HOOKS}: only keepalived knows" in str(each) for each in notes)


def test_a_number_from_the_environment_is_not_called_ignored(tmp_path: Path) -> None:
    notes = read(tmp_path, instance("priority ${_ENV PRIORITY}")).notes
    (about_it,) = [str(each) for each in notes if "PRIORITY" in str(each)]
    assert "only keepalived knows" in about_it


def test_a_file_that_names_only_the_other_node_is_read_without_those_lines(tmp_path: Path) -> None:
    files = []
    for node, lines in (("lb1", "priority 150\n@lb2 advert_int 7"), ("lb2", "@lb2 priority 90")):
        files.append(tmp_path / node / "keepalived.conf")
        files[-1].parent.mkdir()
        files[-1].write_text(instance(lines))
    shown = write.site_crm(write.joined(detect.read(files)))
    assert "lb1" in shown and "lb2" in shown
    assert not [each for each in write.joined(detect.read(files)).notes if "advert_int" in str(each)]

    files[1].write_text(instance("priority 90"))
    with pytest.raises(NotUnderstoodError, match="has settings for @lb2, but does not say for which node"):
        detect.read(files)
