"""`crm fencing`, as typed."""

from pathlib import Path
from typing import Any

import pytest
from lxml import etree
from typer.testing import CliRunner, Result

from crm.api.status_answer import FenceRequest
from crm.shell.commands import fencing
from crm.shell.session import LiveSession
from crm.shell.shell import Shell

CIB = """<cib crm_feature_set="3.16.2" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>{devices}</resources><constraints/></configuration><status/></cib>"""
PERSON = """<primitive id="me" class="stonith" type="meatware"><instance_attributes id="a"><nvpair id="b" name="hostlist" value="n1 n2"/>
<nvpair id="c" name="pcmk_host_list" value="{hosts}"/></instance_attributes><operations><op id="d" name="monitor" interval="1h"/></operations></primitive>"""


@pytest.fixture
def cib(tmp_path: Path) -> Path:
    return tmp_path / "cib.xml"


def typed(cib: Path, *words: str) -> Result:
    return CliRunner().invoke(fencing.app, list(words), obj=Shell(cib_file=str(cib)))


def test_a_check_adds_up_the_times_of_each_node_and_says_what_is_wrong(cib: Path) -> None:
    cib.write_text(CIB.format(devices=PERSON.format(hosts="n1 n2")))

    result = typed(cib, "check")

    assert result.exit_code == 0
    assert result.stdout.splitlines()[:4] == [
        "n1: me reboot",
        "    3600.0 s  me reboot",
        "    3600.0 s  at the longest, if every device hangs; then its resources start elsewhere",
        "n2: me reboot",
    ]
    assert "warning: only a person can fence n1" in result.stdout


def test_a_node_that_cannot_be_fenced_is_an_exit_code(cib: Path) -> None:
    cib.write_text(CIB.format(devices=PERSON.format(hosts="n1")))

    result = typed(cib, "check")

    assert result.exit_code == 1
    assert "n2: no device can fence it" in result.stdout
    assert "error: no device can fence n2" in result.stdout


@pytest.mark.parametrize("words", [("test", "n2"), ("history",), ("release",)])
def test_commands_that_need_a_cluster_refuse_a_file(cib: Path, words: tuple[str, ...]) -> None:
    cib.write_text(CIB.format(devices=""))

    result = typed(cib, *words)

    assert result.exit_code == 1
    assert "needs a running cluster" in str(result.exception)


class WithHistory(LiveSession):
    """Knows n1, n2 and the remote node r1. Its history has one fencing of a node that was removed since."""

    def query_cib(self) -> etree._Element:
        remote = '<primitive id="r1" class="ocf" provider="pacemaker" type="remote"/>'
        return etree.fromstring(CIB.format(devices=remote))

    def call(self, method: str, /, **params: Any) -> Any:
        entry = {"target": "removed", "action": "off", "outcome": "done", "began": 0, "device": "pdu"}
        return {"history": [{**entry, "reason": "", "text": ""}] if params["target"] == "removed" else []}


@pytest.mark.parametrize("options", [(), ("--clear",)])
@pytest.mark.parametrize(("name", "warns"), [("n2", False), ("r1", False), ("removed", False), ("n22", True)])
def test_the_history_warns_about_a_name_that_nobody_knows(name: str, warns: bool, options: tuple[str, ...]) -> None:
    shell = Shell()
    shell.use(WithHistory())

    result = CliRunner().invoke(fencing.app, ["history", name, *options], obj=shell)

    assert result.exit_code == 0
    assert name in result.stdout
    assert ("is cleared" in result.stdout) == (bool(options) and not warns)
    assert result.stderr == (f"there is no node {name}; there are n1, n2, r1\n" if warns else "")


def test_an_entry_of_the_history_is_a_sentence() -> None:
    entry = {
        "target": "n2",
        "action": "reboot",
        "reason": "it is lost",
        "text": "n2 was fenced by pdu",
        "began": 0,
        "ended": 3,
    }

    done = fencing.sentence(FenceRequest.decode({**entry, "outcome": "done", "device": "pdu", "by": "n1"}))
    failed = fencing.sentence(
        FenceRequest.decode({**entry, "outcome": "failed", "device": "", "by": "", "text": "no route"})
    )

    assert done.endswith("n2 reboot ok by pdu on n1 in 3 s, because it is lost")
    by_hand = fencing.sentence(
        FenceRequest.decode({**entry, "outcome": "done", "device": "", "text": "n2 is off on the word of root"})
    )
    assert by_hand.endswith("because it is lost: n2 is off on the word of root")
    assert failed.endswith("n2 reboot error in 3 s, because it is lost: no route")
