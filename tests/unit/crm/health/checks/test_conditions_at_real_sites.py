"""Healthy sites raise no alarm, and the results of the checks reach commands and alerts."""

import errno
import os

import pytest
from test_condition_findings import LACK, NOW, SHOP, cluster, given_to, overview, problems
from test_condition_inspections import disk
from test_condition_rounds import WEB, asked, rounds_of

from agents.checks import disk_space
from agents.checks.__main__ import inspect
from agents.checks.check import Check, Result, Topic
from agents.checks.problem import HostProblem, Unmet
from agents.runner.systemd.watch import Watch
from agents.services.units import checks, inspection
from crm.admin.commands.costs import Kind, sentences
from crm.admin.commands.nodes import Leave
from crm.admin.verbs.documents import DocumentTarget
from crm.api.status_answer import StatusAnswer
from crm.forecast.review.command import Review, review
from crm.health.alerts.downtimes import Downtimes
from crm.health.alerts.health_snapshot import HealthSnapshot
from crm.health.alerts.incident_reporter import IncidentReporter
from crm.health.alerts.incidents import Incidents
from crm.health.alerts.selection import picture_of
from crm.health.checks.client_answers import ClientAnswers
from crm.health.checks.member_results import rows_of
from crm.health.status import updating

PORT = "tcp://192.0.2.9:80"
REPORT = "primitive report systemd:report meta target-role=Stopped\ncolocation near inf: report shop"


def worker_fails(run_s, restart="always", seen=None):
    """Monitor a target every 10 s. `seen`: the result with which one monitor finds its worker ended."""
    watch, target = Watch("q.target"), {"Id": "q.target", "ActiveState": "active", "Wants": "w.service"}
    for now in range(0, 290, 10):
        runs = str(now // run_s)
        part = {"LoadState": "loaded", "Restart": restart, "InvocationID": runs, "NRestarts": runs}
        part |= {"SubState": "auto-restart", "Result": seen} if seen and now == 10 else {}
        if watch.judge({"q.target": target, "w.service": part}, now):
            return True
    return False


@pytest.mark.parametrize("worker", [(20,), (7,), (2, "always", "success"), (2, "on-success")])
def test_a_worker_may_end_after_each_batch(worker):
    assert not worker_fails(*worker)


@pytest.mark.parametrize("worker", [(2,), (20, "on-failure"), (20, "always", "exit-code")])
def test_a_worker_may_not_keep_crashing(worker):
    assert worker_fails(*worker)


def room_on(monkeypatch, tmp_path, found, mount):
    def statvfs(_):
        if isinstance(found, int):
            raise OSError(found, os.strerror(found))
        return found

    (tmp_path / "mounts").write_text(f"1 0 8:1 / / rw - xfs /dev/a rw\n2 1 8:2 / / {mount}\n")
    monkeypatch.setattr(disk_space, "MOUNTINFO", tmp_path / "mounts")
    monkeypatch.setattr(os, "statvfs", statvfs)
    return [each.code for each in disk_space.inspect((), ["/"])]


@pytest.mark.parametrize(
    ("found", "mount", "is_full"),
    [
        (disk(1000, 900, 5079, -1), "rw - ceph mon:/ rw", False),
        (disk(1000, 900, 5079, 0), "rw - fuse.ceph-fuse ceph-fuse rw", False),
        (disk(15_000, 3700), "rw - btrfs /dev/b rw", False),
        (disk(1000, 900, 5079, 0), "rw - ext4 /dev/b rw", True),
        (disk(50, 0, flags=os.ST_RDONLY), "rw - squashfs /dev/b ro", False),
        (disk(1000, 900, flags=os.ST_RDONLY), "ro - ext4 /dev/b ro", False),
        (disk(1000, 900, flags=os.ST_RDONLY), "rw,noatime shared:1 - ext4 /dev/b ro,errors=remount-ro", True),
        (errno.ENOENT, "rw - ext4 /dev/b rw", False),
        (errno.ESTALE, "rw - nfs nas:/ rw", True),
        (errno.ENOTCONN, "rw - fuse.glusterfs n1:/ rw", True),
    ],
)
def test_room_follows_the_kind_of_file_system(monkeypatch, tmp_path, found, mount, is_full):
    assert room_on(monkeypatch, tmp_path, found, mount) == [Unmet.DISK_FULL] * is_full


def test_the_port_is_asked_if_the_check_is_only_for_localhost():
    asking = ClientAnswers()
    assert asking.urls([WEB]) == [WEB, PORT]
    assert asked(asking, {WEB: "it answered 400", PORT: ""}, offered=[WEB]).answered == [PORT]
    other = "tcp://192.0.2.9:81"
    assert asked(asking, {WEB: "refused", PORT: "refused", other: ""}, offered=[WEB, other]).obstacles
    asked(asking, {WEB: "", PORT: "", other: ""}, offered=[WEB, other])
    assert asking.urls([WEB]) == [WEB, other]


def test_the_status_has_no_token_of_a_check():
    assert asked(ClientAnswers(), {WEB: ""}).answered == ["http://192.0.2.9:80"]


def test_a_stopped_neighbour_does_not_end_the_questions():
    assert given_to(SHOP + REPORT, Topic.CLIENT, "ip")["resting"] == ["report"]
    group = SHOP.replace("ip app", "ip app report last") + REPORT.split("\n")[0] + "\nprimitive last systemd:last"
    assert given_to(group, Topic.CLIENT, "ip")["resting"] == ["report", "last"]
    assert not given_to(SHOP + "rsc_defaults target-role=Stopped", Topic.CLIENT, "ip")["resting"]


@pytest.mark.parametrize(
    ("lines", "places"),
    [
        ("colocation c inf: own shop", []),
        ("colocation c inf: own shop\norder o Mandatory: own shop", ["/"]),
        ("colocation c inf: shop own", ["/"]),
    ],
)
def test_a_follower_excuses_no_missing_file(lines, places):
    assert given_to(f"{SHOP}primitive own ocf:site:Own\n{lines}", Topic.UNIT, "app")["provided"] == places


def test_a_node_without_the_network_is_no_witness():
    rounds = rounds_of(address := Check(Topic.ADDRESS, "ip"), client := Check(Topic.CLIENT, "ip"))
    for each in rounds.take(tuple(Topic), 0):
        rounds.on_result(each, Result(), 0)
    rounds.on_result(rounds.entries[client.key], None, 20_000)
    assert [each.check for each in rounds.take((Topic.ADDRESS,), 20_000)] == [address]
    rounds.on_result(rounds.entries[client.key], None, 25_000)
    assert rounds.entries[address.key].due_ms > 25_000

    cib, silence = cluster(), Result([HostProblem(Unmet.NO_ANSWER, "no route", about="n1")])
    about = overview(cib, client.key, n2=silence)
    cable = overview(cib, address.key, n2=Result([HostProblem(Unmet.NO_NETWORK, "eth0 is down")]))
    about["conditions"]["n2"] += cable["conditions"]["n2"]
    assert "service-unreachable" not in [
        each.code for each in picture_of(cib, StatusAnswer.decode(about), NOW).problems
    ]


def test_work_on_a_node_in_maintenance_is_no_finding():
    cib = cluster()
    node = cib.find("configuration/nodes/node[@uname='n2']")
    node.append(settings := node.makeelement("instance_attributes", id="a"))
    settings.append(node.makeelement("nvpair", id="b", name="maintenance", value="true"))
    assert "spare-unable" not in [
        each.code for each in picture_of(cib, StatusAnswer.decode(overview(cib, n2=LACK)), NOW).problems
    ]
    assert "spare-unable" not in problems(SHOP.replace("=false", "=false maintenance-mode=true"), n2=LACK)


def messages(*phases):
    """Return the alerts of each phase, which is a number of seconds and the results by node."""
    cib, incidents, now_s, told = cluster(), Incidents(), NOW, []
    narrator = IncidentReporter(incidents, Downtimes())
    for seconds, results in phases:
        about = overview(cib, **results)
        about["conditions"] = {node: [r for r in rows if r["checked"]] for node, rows in about["conditions"].items()}
        picture = HealthSnapshot.decode(
            picture_of(cib, StatusAnswer.decode(about), NOW, list(incidents.current())).encode()
        )
        for _ in range(seconds):
            narrator.on_picture(picture, ["chat/1"], lambda _: False, (now_s := now_s + 1) * 1000)
        incidents.settle("chat/1", owed := incidents.owed().get("chat/1", []))
        told.append(sum(each.incident.subject == "app" for each in owed))
    return told


def test_neither_an_age_nor_a_reboot_repeats_or_resolves_an_alert():
    alone = {"n1": Result()}
    broken, repaired = alone | {"n2": LACK}, alone | {"n2": Result()}
    phases = broken, broken | {"age_s": 50}, alone, broken, repaired
    assert messages(*((60, each) for each in phases)) == [1, 0, 0, 0, 1]


def test_a_deployment_alerts_only_if_it_stays_half_done():
    half = {"n1": Result(files={"/opt/a.jar": "1"}), "n2": Result(files={"/opt/a.jar": "2"})}
    assert messages((600, half), (600, half)) == [0, 1]


@pytest.mark.parametrize(("leaving", "result", "warns"), [("n1", LACK, True), ("n2", LACK, False), ("n1", None, False)])
def test_a_command_warns_before_it_moves_a_service_to_an_unable_node(leaving, result, warns):
    class Live:
        def call(self, _):
            return overview(cib, n2=result)

    planned = review(Leave((leaving,)), DocumentTarget(cib := cluster()))
    found = Review(planned.before, planned.after, (leaving,), departure=planned.departure, cluster=Live())
    assert ("n2 cannot take over app" in sentences(found.costs(frozenset((Kind.NO_NODE,))))) is warns


def test_an_update_waits_for_checks_that_have_begun_after_its_last_node():
    rounds = rounds_of(Check(Topic.UNIT, "app"), Check(Topic.NODE))
    (early,) = rounds.take((Topic.UNIT,), 0)
    rounds.repeat_for("7/1", 1000)
    rounds.on_result(early, Result(), 2000)
    assert not updating.is_inspected(StatusAnswer.decode({"conditions": {"n2": rows_of(rounds, 2000)}}), "7/1")
    rounds.on_result(*rounds.take((Topic.UNIT,), 3000), Result(), 4000)
    assert updating.is_inspected(StatusAnswer.decode({"conditions": {"n2": rows_of(rounds, 4000)}}), "7/1")
    rounds.repeat_for("7/1", 5000)
    assert not rounds.take((Topic.UNIT,), 5000)


def test_an_optional_file_on_one_node_is_a_difference_and_bars_no_takeover(monkeypatch):
    unit = {"Id": "shop.service", "LoadState": "loaded", "EnvironmentFiles": "/etc/default/shop (ignore_errors=yes)"}
    monkeypatch.setattr(inspection, "show", lambda _: unit)
    for module in (inspection, checks):
        monkeypatch.setattr(module, "has_systemd", lambda: True)

    def result(digest):
        monkeypatch.setattr(inspection, "_digest", lambda _: digest)
        return inspect(Check(Topic.UNIT, "app", {**given_to(SHOP, Topic.UNIT, "app"), "listens": []}))

    assert list(problems(n1=result("c0ffee"), n2=result(""))) == ["nodes-differ"]
    assert not problems(n1=result(""), n2=result(""))


@pytest.mark.parametrize(
    ("line", "names"),
    [("php artisan queue:work", ["artisan"]), ("python3 -m shop", []), ("php $APP", []), ("node app", [])],
)
def test_a_script_needs_no_ending(tmp_path, line, names):
    start = f"{{ path=/usr/bin/env ; argv[]=/usr/bin/env {line} ; ignore_errors=no }}"
    found = inspection.obstacles("shop", {"WorkingDirectory": str(tmp_path), "ExecStart": start})
    assert [each.path for each in found] == [str(tmp_path / name) for name in names]
