"""What status and commands say about the copies of ocf:vigil:Folders."""

from types import SimpleNamespace

import pytest
from test_old_data import Paper

from agents.common.formats.mirror_attributes import OUTDATED_S
from agents.common.formats.replication_lag import FirstCopy, ReplicationLag
from agents.common.formats.replication_record import ReplicationRecord
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.commands.costs import Refused
from crm.admin.commands.findings import Accept, Unaccept
from crm.admin.commands.nodes import Standby
from crm.admin.commands.switchover import Switchover
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.replicas import catching_up, replication
from crm.admin.verbs.resources import state_in
from crm.api.status_answer import StatusAnswer
from crm.cib.records import acceptances
from crm.health.alerts.selection import picture_of
from crm.health.status import folders as folder_findings
from crm.health.status.read import read
from crm.policy import inject
from crm.policy.replicas import copies
from crm.policy.replicas.records import FOLDERS

RECORD = ReplicationRecord("x", 1, 1, "n1", ("n2",), False).text()
FINDING = acceptances.id_of("store-in-mirror", "datas")


class Flowing(Paper):
    """Its spare has owed a file for a minute, and gets all others at once."""

    def call(self, method: str, /, **params: object) -> object:
        if method == "status":
            return {"measurements": {"data": {"n2": ReplicationLag(1000, lag_s=60, flow_s=0).text()}}}
        return super().call(method, **params)


def mirror(scores: tuple[str, str], conditions: tuple[str, str], record: str = RECORD, **of_n2: str) -> Paper:
    paper = Flowing(FOLDERS, f'property data_replication: data-copies="{record}"', scores, paths="/srv", service="shop")
    for node, condition in zip(("n1", "n2"), conditions, strict=True):
        paper.delay(node, condition)
    for name, value in of_n2.items():
        paper.set("n2", f"data-{name}", value)
    return paper


@pytest.mark.parametrize("difference", ["lacking", "withheld"])
def test_a_planned_move_goes_to_a_spare_that_the_stop_completes(difference: str) -> None:
    paper = mirror(("1001", "500"), ("entitled", "partial"), movable="true", **{difference: "/srv/a.db"})
    assert not any(cost.text for cost in Switchover("datas", "n2").own_costs(paper.cib))
    paper.do(Standby(("n1",)))
    assert "n2*" in paper.roles()


@pytest.mark.parametrize("difference", ["lacking", "withheld"])
def test_a_planned_move_to_a_spare_that_differs_is_refused(difference: str) -> None:
    paper = mirror(("1001", "500"), ("entitled", "partial"), **{difference: "/srv/config.php"})
    for command in (Standby(("n1",)), Switchover("datas", "n2")):
        with pytest.raises(Refused, match=r"/srv/config\.php"):
            paper.do(command)
    assert "TCP port" not in paper.findings()["replica-behind"]
    paper.load("location there datas role=Promoted inf: n2")
    assert paper.roles() == "n1* n2"


def test_a_disk_that_cannot_be_written_has_its_own_remedy() -> None:
    assert "mount it for writing" in mirror(("1001", "1000"), ("entitled", "unwritable")).findings()["replica-behind"]


def test_in_maintenance_a_spare_may_be_behind_for_lack_of_a_keeper() -> None:
    paper = mirror(("1001", "1000"), ("entitled", "behind"))
    assert "maintenance" not in paper.findings()["replica-behind"]
    paper.load("property maintenance-mode=true")
    said = paper.findings()["replica-behind"]
    assert said.index("nothing replaces a keeper") < said.index("TCP port")


def store_findings(paper, about=None):
    return [each for each in read(paper.cib, about, 1).verdict.findings if each.code == "store-in-mirror"]


def test_all_stores_are_one_finding_and_no_remedy_excludes_their_parts() -> None:
    stores, trouble = '["/srv/a.db", "/srv/b, c"]', "cannot copy /srv/a.db (it is rewritten all the time)"
    paper = mirror(("1001", "500"), ("entitled", "partial"), stores=stores, trouble=trouble, movable="true")
    paper.set("n1", "data-stores", stores)
    (found,) = store_findings(paper)
    assert (found.id, found.node, found.is_acceptable) == (FINDING, "", True)
    assert "/srv/b, c" in found.cause and "/srv/a.db" in found.other_names
    assert "reference/folders" in paper.findings()["files-not-copied"] and "--exclude" not in str(paper.findings())


@pytest.mark.parametrize("has_drbd", [(True, True), (True, False), (False, False), ()])
def test_only_nodes_with_drbd_are_advised_a_volume(has_drbd) -> None:
    paper = mirror(("1001", "1000"), ("entitled", "entitled"), stores='["/srv/a.db"]')
    rows = {node: [{"has_drbd": each}] for node, each in zip(("n1", "n2"), has_drbd, strict=False)}
    (data,) = copies.read(state_in(paper.cib))
    (found,) = folder_findings.warnings(data, SimpleNamespace(conditions=rows))
    assert ("volume" in str(found.remedy)) is (has_drbd == (True, True))


def test_the_status_shows_the_age_of_the_moment_beside_that_of_an_open_log() -> None:
    paper, measured = (
        mirror(("1001", "1000"), ("entitled", "entitled")),
        ReplicationLag(2**40, lag_s=25, moment_s=2).text(),
    )
    (spare,) = replication.read(state_in(paper.cib), SimpleNamespace(measurements={"data": {"n2": measured}}))
    assert "(lag: up to 25 s, of the databases 2 s" in spare.in_full


def test_the_status_shows_how_far_a_first_copy_is() -> None:
    paper = mirror(("1001", "-INFINITY"), ("entitled", "incomplete"))
    measured = ReplicationLag(1000, first_copy=FirstCopy(20, 100, 500, 900, 600).text()).text()
    (spare,) = replication.read(state_in(paper.cib), SimpleNamespace(measurements={"data": {"n2": measured}}))
    assert spare.in_full.endswith("(first copy: 20 of 100 files, 500 bytes of 900 bytes, about 10 min left)")


def with_open_store(stores='["/srv/a.db"]'):
    paper = mirror(("1001", "1000"), ("entitled", "entitled"), f"{RECORD} store=open", stores=stores)
    paper.load("primitive shop ocf:heartbeat:Dummy\ncolocation with inf: shop datas:Promoted")
    return paper


def crash(paper):
    inject.node_down(paper.cib, "n1")


def finding_of(path):
    return acceptances.id_of("store-in-mirror", "datas", item=path)


def test_an_open_store_hinders_no_planned_move():
    paper = with_open_store()
    assert "no spare takes over after a crash" in paper.findings()["store-in-mirror"]
    assert "no spare takes over after a crash" in paper.why("shop") and "replica-behind" not in paper.findings()
    assert not any(cost.text for cost in Switchover("datas", "n2").own_costs(paper.cib))
    paper.do(Standby(("n1",)))
    assert paper.roles() == "n2*"


def test_a_last_primary_that_has_lost_files_is_offered_as_the_source():
    paper = with_open_store()
    paper.delay("n1", "overtaken")
    paper.set("n1", "master-data", "-INFINITY")
    assert paper.roles() == "n1 n2"
    said = paper.findings()["replica-behind"]
    assert said.index("--source n1") < said.index("--source n2") and "by itself" not in said


@pytest.mark.parametrize("is_accepted", [False, True])
def test_after_a_crash_a_spare_without_a_moment_waits(is_accepted):
    paper = with_open_store()
    if is_accepted:
        paper.do(Accept(FINDING))
    crash(paper)
    assert paper.roles() == "n2"
    for text in (paper.findings()["replica-behind"], paper.why("shop")):
        assert "old or corrupt" in text and "crm protect shop --source n2" in text


def test_after_a_crash_a_spare_with_a_moment_serves():
    paper = mirror(("1001", "1000"), ("entitled", "entitled"), stores='["/srv/a.db"]')
    crash(paper)
    assert paper.roles() == "n2*"


@pytest.mark.parametrize(("end", "counts"), [("forever", True), ("1970-01-01T00:00:00Z", False)])
def test_an_acceptance_of_the_last_release_counts_until_it_ends_or_is_withdrawn(end, counts):
    paper = with_open_store('["/srv/a.db", "/srv/b.db"]')
    acceptances.put(paper.cib, finding_of("/srv/b.db"), end, 0)
    assert bool(store_findings(paper)[0].accepted) is counts
    paper.do(Unaccept(FINDING))
    assert not store_findings(paper)[0].accepted


def test_a_primary_that_has_lost_its_mount_hands_no_open_store_over():
    paper = with_open_store()
    paper.delay("n1", "unmounted")
    paper.set("n1", "master-data", "-INFINITY")
    assert paper.roles() == "n1 n2"


def test_the_alerts_know_how_old_the_files_of_a_failover_may_be() -> None:
    paper = mirror(("1001", "1000"), ("entitled", "entitled"))
    paper.load("primitive shop ocf:heartbeat:Dummy\ncolocation with inf: shop datas:Promoted")
    paper.set("n1", "data-loss", "n2 900 12")
    (shop,) = (each for each in picture_of(paper.cib, None, 1000).services if each.id == "shop")
    assert (shop.loss, shop.loss_s) == ("Its files may lack the changes of the last 12 s on n2.", 900)


def test_copies_that_wait_show_their_differences() -> None:
    waiting = mirror(("-INFINITY",) * 2, ("overtaken",) * 2, differences="n1 has the deleted file /srv/job")
    found = waiting.findings()["replica-behind"]
    assert "n1 has the deleted file /srv/job" in found and "crm protect shop --source NODE" in found


def test_a_restored_record_is_told_as_a_doubt() -> None:
    restored = mirror(("-INFINITY",) * 2, ("uninformed",) * 2, f"{RECORD} restored=true")
    assert "was the last primary" not in restored.findings()["replica-behind"]


def leave_n1(target: DocumentTarget) -> None:
    target.call("attribute.update", node="n1", name="standby", value="on", lifetime="forever")


@pytest.mark.parametrize(
    ("answer", "refusal", "moves"),
    [(8, None, True), (7, None, False), (8, errors.TIMEOUT, False), (7, errors.NOT_FOUND, True)],
    ids=["answered", "an earlier question", "not asked", "an older daemon"],
)
def test_a_planned_move_asks_a_keeper_that_may_rest(
    monkeypatch: pytest.MonkeyPatch, answer: int, refusal: str | None, moves: bool
) -> None:
    paper, real = mirror(("1001", "1000"), ("entitled", "entitled")), Flowing.call

    def call(self: Flowing, method: str, /, **params: object) -> object:
        if method == "status":
            return {"measurements": {"data": {"n2": ReplicationLag(1000, lag_s=0, answer=answer).text()}}}
        if method == "replication.measure" and refusal:
            raise ApiError(refusal, "refused")
        return {"question": 8} if method == "replication.measure" else real(self, method, **params)

    monkeypatch.setattr(Flowing, "call", call)
    monkeypatch.setattr(catching_up, "wait", lambda obstacle, *_: obstacle())
    assert catching_up.before(paper, leave_n1) == ("" if moves else "datas: n2 has not confirmed the latest files.")


@pytest.mark.parametrize(("age_s", "shown"), [(1, "up to 1 s"), (15, "up to 1 s, measured 15 s ago")])
def test_a_lag_that_is_not_fresh_has_its_age(age_s: int, shown: str) -> None:
    standby = replication.Standby("datas", "data", "n2", "n1", replication.Progress.FOLLOWS, "follows", None, age_s, 1)
    assert standby.in_full == f"follows (lag: {shown})"


def test_a_spare_that_the_source_does_not_hear_is_behind_whatever_it_has_said() -> None:
    paper = mirror(("1001", "1000"), ("entitled", "entitled"))
    assert "replica-behind" not in paper.findings()
    paper.set("n1", "data-silent", "n2 n3")
    assert "n2 is more than 10 s behind" in paper.findings()["replica-behind"]


@pytest.mark.parametrize(("age_s", "progress"), [(OUTDATED_S, "follows"), (OUTDATED_S + 1, "unknown")])
def test_an_old_report_of_a_spare_is_unknown(age_s: int, progress: str) -> None:
    paper = mirror(("1001", "1000"), ("entitled", "entitled"))
    status = read(paper.cib, StatusAnswer.ask(paper), 1000 + age_s)
    assert [each.progress for each in status.standbys] == [progress]
    assert any("has not reported" in each.cause for each in status.verdict.problems) == (progress == "unknown")
