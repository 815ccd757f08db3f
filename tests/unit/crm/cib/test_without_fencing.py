"""Fencing must not be disabled where both halves of a cluster may go on after a split, unless the operator accepts
that.
"""

import json
from pathlib import Path

import pytest
from lxml import etree

from crm import config
from crm.cib import difference, xml
from crm.cib.operations import Kind, Operation
from crm.cib.validation import without_fencing
from crm.daemon.base import settings
from crm.shell.main import start

NODES = "".join(f'[[nodes]]\nname = "n{n}"\nid = {n}\naddresses = ["10.0.0.{n}"]\n' for n in (1, 2))
PING = 'type = "ping"\ntargets = ["10.0.0.254"]\n'


def option(name: str, value: str) -> str:
    pair = f'<nvpair id="x" name="{name}" value="{value}"/>'
    return f'<crm_config><cluster_property_set id="o">{pair}</cluster_property_set></crm_config>'


def file(folder: Path, tie_breaker: str) -> str:
    (folder / "keys").write_text(f"1 {'ab' * 32}\n")
    (folder / "keys").chmod(0o600)
    path = folder / "vigil.toml"
    path.write_text(
        f'[cluster]\nname = "web"\nkey_file = "{folder}/keys"\n[node]\nname = "n1"\n{NODES}'
        f'[quorum.tie_breaker]\n{tie_breaker}[paths]\nstate_dir = "{folder}"\n'
    )
    return str(path)


@pytest.mark.parametrize("name", ["fencing-enabled", "stonith-enabled"])
@pytest.mark.parametrize(("value", "disabled"), [("false", True), ("OFF", True), ("0", True), ("true", False)])
def test_a_change_that_disables_fencing_is_seen_wherever_it_stands(name: str, value: str, disabled: bool) -> None:
    text = option(name, value)
    assert without_fencing.is_disabled_by(Operation(Kind.MODIFY, xml=text, scope="crm_config")) == disabled
    assert (
        without_fencing.is_disabled_by(Operation(Kind.REPLACE, steps=(Operation(Kind.MODIFY, xml=text),))) == disabled
    )
    document = etree.fromstring(f"<cib><configuration>{text}</configuration></cib>")
    assert without_fencing.is_disabled(document) == disabled


@pytest.mark.parametrize(("value", "disabled"), [("false", True), ("yes", False)])
def test_a_new_value_for_the_present_pair_is_seen_as_the_shell_sends_it(value, disabled):
    before, after = xml.empty("web"), xml.empty("web")
    for document, given in ((before, "true"), (after, value)):
        document.find("configuration/crm_config").extend(etree.fromstring(option("stonith-enabled", given)))
    change = Operation(Kind.TRANSACTION, steps=tuple(difference.operations(before, after)))
    assert without_fencing.would_be_disabled(before, change) == disabled


def test_other_changes_do_not_count_as_disabling_fencing() -> None:
    assert not without_fencing.is_disabled_by(Operation(Kind.MODIFY, xml=option("no-quorum-policy", "stop")))
    assert not without_fencing.is_disabled_by(Operation(Kind.DELETE, xpath="//nvpair[@name='stonith-enabled']"))
    assert not without_fencing.is_disabled(etree.fromstring("<cib/>"))


@pytest.mark.parametrize(
    ("tie_breaker", "needs"),
    [
        ("", ""),
        (PING, "ping"),
        (PING + "accept_without_fencing = true\n", ""),
        ('type = "qdisk"\ndevice = "/dev/sdx"\n', ""),
        ('type = "qdisk"\ndevice = "/dev/sdx"\nmaster_wins = false\n', "qdisk"),
    ],
)
def test_which_tie_breakers_need_fencing(tmp_path: Path, tie_breaker: str, needs: str) -> None:
    resolved = json.loads(config.load(file(tmp_path, tie_breaker)).to_resolved_json())
    assert settings.from_document(resolved).needs_fencing == needs


def test_accept_without_fencing_is_refused_where_it_is_not_needed(tmp_path: Path) -> None:
    with pytest.raises(config.ConfigError, match="accept_without_fencing"):
        config.load(file(tmp_path, "accept_without_fencing = true\n"))


def test_the_check_finds_it_in_the_cib_on_the_disk(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    path = file(tmp_path, PING)
    assert start(["cluster", "check", "--config", path]) == 0
    (tmp_path / "cib").mkdir()
    cib = f"<cib><configuration>{option('stonith-enabled', 'false')}</configuration></cib>"
    (tmp_path / "cib" / "cib.xml").write_text(cib)
    assert start(["cluster", "check", "--config", path]) == 1
    assert "both halves of the cluster may go on" in capsys.readouterr().err
    file(tmp_path, PING + "accept_without_fencing = true\n")
    assert start(["cluster", "check", "--config", path]) == 0
