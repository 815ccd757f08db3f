"""History says what people did, and its pages leave nothing out."""

import random
import time
from copy import deepcopy
from typing import Any

import pytest

from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.console import history_pages
from crm.console.change_summary import deeds
from crm.console.changes import SOON_S, Changes
from crm.console.commands import understand
from crm.console.event_groups import stories

CIB = """<cib admin_epoch="0" epoch="1" num_updates="0" validate-with="pacemaker-3.9" have-quorum="1"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>
<group id="shop"><primitive id="web" class="ocf" provider="x" type="Y"/></group><primitive id="db" class="ocf" provider="x" type="Y"/>
</resources><constraints><rsc_order id="first" first="db" then="shop"/></constraints></configuration><status/></cib>"""


def versions(*commands: str) -> list[Any]:
    found = [xml.parse(CIB)]
    for text in commands:
        found.append(deepcopy(found[-1]))
        command = understand(text)
        command.value.assume(DocumentTarget(found[-1], check=False))
    return found


@pytest.mark.parametrize(
    ("commands", "said"),
    [
        ("resource move shop n2 1h", "moved shop to n2"),
        ("resource move shop n2; resource move shop n1", "moved shop to n1"),
        ("resource ban db n1", "banned db from n1"),
        ("resource ban db n1; resource ban db n2; resource clear db n1", "lifted the ban of db from n1"),
        ("resource stop web", "stopped web"),
        ("resource stop db; resource start db", "started db"),
        ("node standby n2", "put n2 into standby"),
        ("node standby n2; node online n2", "ended the standby of n2"),
        ("maintenance on --for 2h", "put the cluster into maintenance"),
        ("maintenance on db; maintenance on db --for 2h", "put db into maintenance"),
        ("maintenance on n1 --for 2h; maintenance off n1", "ended the maintenance of n1"),
        ("resource param web set standby yes", "changed standby of web"),
        ("configure property cluster-delay=9s", "changed cluster-delay of the cluster"),
        ("configure delete first", "deleted first"),
    ],
)
def test_a_change_is_told_by_what_it_did(commands: str, said: str) -> None:
    *_, before, after = versions(*commands.split(";"))
    assert [each.text for each in deeds(before, after, int(time.time()))] == [said]


class Disk(DocumentTarget):
    """Versions that were written 100 s apart."""

    def __init__(self, documents: list[Any]) -> None:
        self.documents = dict(enumerate(documents, 1))

    def call(self, method: str, /, **params: Any) -> Any:
        if method == "cib.version":
            return {"xml": xml.to_text(self.documents[params["serial"]])}
        known = [
            {"serial": n, "version": f"0.{n}.0", "written": 100 * n, "sha256": xml.configuration_digest(each)}
            for n, each in self.documents.items()
        ]
        return {"versions": known[::-1]}


@pytest.mark.parametrize(
    ("failed", "down", "serials"),
    [(150, True, []), (350, True, [2]), (350, False, []), (450, False, [4, 2]), (401 + SOON_S, True, [])],
)
def test_only_its_own_changes_before_a_failure_are_suspects(failed: int, down: bool, serials: list[int]) -> None:
    disk = Disk(versions("resource param db set a 1", "resource param web set a 1", "resource param db set a 2"))
    assert [each.serial for each in Changes(disk, "root").suspects({"db"}, [failed], down=down)] == serials


def record(event: str, at_ms: int, cause: str = "", **more: Any) -> dict[str, Any]:
    return {"event": event, "time_ms": at_ms, "order": at_ms, "node": "n1", "cause": cause, **more}


def test_a_request_has_the_reason_that_its_user_gave() -> None:
    found = stories(
        [
            record("remark", 1, by="ann", about="resource.cleanup", text="disk replaced"),
            record("requested", 2, by="bob", text="cleaned up web"),
            record("requested", 3, by="ann", text="cleaned up db"),
        ]
    )
    told = [(each.title, each.reason) for each in found]
    assert told == [("ann cleaned up db", "disk replaced"), ("bob cleaned up web", "")]


class Log(DocumentTarget):
    def __init__(self, records: list[dict[str, Any]]) -> None:
        self.records = records

    def call(self, method: str, /, **params: Any) -> Any:
        found = [each for each in self.records if not 0 < params["until_ms"] < each["time_ms"]]
        return {"events": found[-params["limit"] :], "missing": []}


@pytest.mark.parametrize("seed", range(4))
def test_each_lost_node_is_on_exactly_one_page_despite_floods(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(history_pages, "PORTION", 20)
    chance, records, at_ms = random.Random(seed), [], 1000
    for number in range(70):
        at_ms += chance.choice((1, 500, 3_600_000))
        records.append(record("peer_lost", at_ms, f"view-{number}", peer=f"m{number}"))
        for _ in range(300 if number % 30 == seed else chance.randrange(3)):
            at_ms += 1
            records.append(record("action_result", at_ms, f"view-{number}", resource="r", operation="start", ok=True))
    sheets = [history_pages.read(Log(records), None)]
    while sheets[-1].older_ms:
        sheets.append(history_pages.read(Log(records), None, sheets[-1].older_ms))
    titles = [each.title for sheet in sheets for each in sheet.stories if each.title.endswith("is lost")]
    assert titles == [f"m{number} is lost" for number in reversed(range(70))]


def test_the_record_of_an_agent_is_nobodys_deed_and_no_suspect() -> None:
    changes = Changes(Disk(versions("configure property db_REPL_INFO=n2")), "root")
    change = next(changes.below())
    assert change.text == "the record db_REPL_INFO was updated" and not change.can_be_undone
    assert not changes.suspects({"db", "the cluster"}, [change.written + 1], down=True)
