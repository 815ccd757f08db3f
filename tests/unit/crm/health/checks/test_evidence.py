"""What ends an incident, from the facts of the members to the message. And what an acceptance does."""

import pytest
from lxml import etree
from test_condition_findings import LACK, NOW, SHOP, cluster, overview

from agents.checks.check import Result, Topic
from agents.checks.problem import HostProblem, Unmet, missing
from agents.common.formats.replication_record import ReplicationRecord
from agents.common.ipc.errors import ApiError
from crm.admin.commands.command import ANYBODY
from crm.admin.commands.findings import Accept, Unaccept
from crm.admin.verbs.documents import DocumentTarget
from crm.api.status_answer import StatusAnswer
from crm.cib import ownership
from crm.cib.records import acceptances
from crm.cib.validation.verify import verify
from crm.health.alerts.selection import picture_of
from crm.health.codes import Code
from crm.health.finding import Identity
from crm.health.status import updating
from crm.health.status.headline import shown_notices
from crm.health.status.read import read
from crm.policy import forecast, inject
from crm.shell.cluster.health import lines
from messaging.quorum.risk import Risk

LINK = {"links": [Risk("link 1 to n1 is down", "link-1", ["n1"]).to_json()]}


def faults(cib, about=None, now=NOW):
    return [
        each for each in read(cib, StatusAnswer.decode(about or overview(cib)), now).verdict.findings if each.is_fault
    ]


def fate(told, cib, about=None):
    fates = picture_of(cib, StatusAnswer.decode(about or overview(cib)), NOW, [told]).fates
    return fates[0].unrepaired or "repaired" if fates else "open"


def settled(cib, **attributes):
    for node, values in attributes.items():
        for name, value in values.items():
            DocumentTarget(cib, check=False).call(
                "attribute.update", node=node, name=name, value=value, lifetime="reboot"
            )
    list(forecast.rounds(cib, NOW, masked=False, hopeful=False))
    return cib


def without(node, cib):
    inject.node_down(cib, node)
    return settled(cib)


def database(agent="vigil:MariaDB", more="", primary="n1", **on_n2):
    record = ReplicationRecord("1", 1, 1, primary, tuple({"n1", "n2"} - {primary}), True).text()
    more += f'\nproperty db_replication: db-copies="{record}"'
    private = "params tls=true listen=cluster" if agent.startswith("vigil:") else ""
    cib = cluster(f"{SHOP}primitive db ocf:{agent} {private}\nclone dbs db meta promotable=true\n{more}")
    values = {
        node: {"master-db": "5000" if node == primary else "5", "replication-db": "entitled"} for node in ("n1", "n2")
    }
    values["n2"] |= on_n2
    for each in values.values() if agent == "site:Own" else ():
        del each["replication-db"]
    return settled(cib, **values)


def checked(cib, **given):
    about = overview(cib, **given)
    return about | {"conditions": {n: [r for r in rows if r["checked"]] for n, rows in about["conditions"].items()}}


@pytest.mark.parametrize(
    ("more", "given", "expected"),
    [
        ("", {"n2": Result()}, "repaired"),
        ("", {"n1": Result()}, "open"),
        ("", {"n2": Result(), "age_s": 5000}, "open"),
        ("rsc_defaults target-role=Stopped", {"n2": LACK}, "open"),
        ("rsc_defaults maintenance=true", {"n2": LACK}, "open"),
        ("location away shop 500: n2", {"n2": LACK}, "open"),
        ("location never shop -inf: n2", {"n2": LACK}, "app may no longer run on n2"),
    ],
)
def test_only_a_new_result_of_its_node_ends_a_lack(more, given, expected):
    (lack,) = faults(cib := cluster(), overview(cib, n2=LACK))
    cib = cluster(SHOP + more)
    assert fate(lack.identity, cib, checked(cib, **given)) == expected


def test_a_disk_that_fills_up_is_not_repaired():
    cib, key = cluster(), (Topic.ROOM, "app")
    low, full = (Result([HostProblem(code, "no room", path="/srv")]) for code in (Unmet.DISK_LOW, Unmet.DISK_FULL))
    (told,) = faults(cib, checked(cib, key=key, n2=low))
    assert [fate(told.identity, cib, checked(cib, key=key, n2=each)) for each in (full, Result())] == [
        "open",
        "repaired",
    ]


def test_all_members_name_the_fault_of_one_and_its_silence_repairs_nothing():
    cib = cluster()

    def asking(node, **facts):
        return overview(cib) | {"node": node, "member_facts": facts}

    (told,) = faults(cib, asking("n1", n1={}, n2=LINK))
    assert faults(cib, asking("n2", n2=LINK, n1={})) == [told] and told.cause == "On n2, link 1 to n1 is down."
    assert fate(told.identity, cib, asking("n1", n1={})) == "open"
    assert fate(told.identity, cib, asking("n1", n1={}, n2={"unanswered": ["messaging"]})) == "open"
    assert fate(told.identity, cib, asking("n1", n1={}, n2={})) == "repaired"
    assert fate(told.identity, without("n1", cib), asking("n2", n2={})) == "open"


def test_the_warnings_of_a_keeper_are_faults_of_their_own():
    found = faults(database(**{"db-kept": "/a, /b", "db-tables": "t", "db-unsynced": "sync_binlog=0, x=1"}))
    assert len({each.id for each in found}) == len(found) == 5


def test_kept_data_are_not_resolved_while_their_node_is_away():
    (kept,) = faults(database(**{"db-kept": "/a"}))
    for told in (kept.identity, kept.identity.coarse):
        assert (fate(told, without("n2", database())), fate(told, database())) == ("open", "repaired")
    assert fate(kept.identity, database(standby="on")) == "open"
    assert fate(kept.identity, cluster()) == "dbs is no longer a resource of the cluster"


@pytest.mark.parametrize(("condition", "deletes"), [("entitled", True), ("copying", False)])
def test_nobody_is_advised_to_delete_what_may_be_the_last_copy(condition, deletes):
    found = faults(database(**{"db-kept": "/a", "replication-db": condition}))
    assert any("delete" in each.remedy for each in found) == deletes


def test_a_failover_to_a_copy_that_was_behind_resolves_nothing():
    (behind,) = faults(database(**{"replication-db": "behind"}))
    assert fate(behind.identity, database()) == "repaired"
    assert fate(behind.identity, without("n1", database(primary="n2"))) == "open"
    assert fate(behind.identity, database(primary="n2")) == "n2 has become the primary, with the data that it had"


def test_a_database_without_a_primary_names_the_copy_that_it_needs():
    cib = without("n1", database(**{"replication-db": "unconfirmed", "master-db": "-INFINITY", "db-kept": "/a"}))
    worst = faults(cib)[0]
    assert "n2 cannot prove that it has every committed row" in worst.cause and "delete" not in worst.remedy


def test_a_failure_is_repaired_only_where_the_resource_runs_again():
    on_n1, on_n2 = (fate(Identity("operation-failed", "app", node, "start"), cluster()) for node in ("n1", "n2"))
    assert on_n1 == "repaired" and "has expired or was cleaned up" in on_n2


def test_a_clone_is_not_up_while_its_only_primary_is_demoted():
    cib = database("site:Own")
    entry = {"operation": "demote", "interval": "0", "call-id": "-1", "op-status": "-1", "rc-code": "193"}
    history = cib.find("status/node_state[@uname='n1']//lrm_resource[@id='db']")
    etree.SubElement(history, "lrm_rsc_op", entry | {"id": "pending", "last-rc-change": str(NOW + 9)})
    assert picture_of(cib, StatusAnswer.decode(overview(cib)), NOW + 10).services[-1].state == "busy"


@pytest.mark.parametrize(
    ("score", "more", "warns"),
    [("0", "", False), ("-INFINITY", "", True), (None, "", True), (None, "location l dbs role=Promoted 50: n2", False)],
)
def test_a_standby_without_a_score_is_no_failover_with_any_agent(score, more, warns):
    cib = database("site:Own", more, **{"master-db": score or "gone"})
    for pair in cib.findall(".//nvpair[@value='gone']"):
        pair.getparent().remove(pair)
    assert [each.code for each in faults(cib)] == ["no-promotable-standby"] * warns


def test_obstacles_without_an_item_do_not_hide_each_other():
    both = Result([HostProblem(Unmet.BAD_SETTING, text) for text in ("one", "another")])
    cib = cluster()
    assert len({each.id for each in faults(cib, overview(cib, n2=both))}) == 2


def test_the_headings_are_true_and_the_worst_comes_first():
    cib = database(**{"replication-db": "behind"})
    about = overview(cib, n2=LACK) | {"member_facts": {"n2": LINK}}
    shown = [
        each.partition(":")[0]
        for each in lines(read(cib, StatusAnswer.decode(about), NOW).verdict, local=True)
        if each[0] != " "
    ]
    assert shown[:3] == ["BAD   data", "BAD   failover", "BAD   links"]
    assert "good  quorum" in shown and not [each for each in shown if "nothing in the way" in each]


def test_an_accepted_finding_stays_visible_ends_in_time_and_hides_no_other():
    (lack,) = faults(cib := cluster(), about := overview(cib, n2=LACK))
    acceptances.put(cib, lack.id, "2027-02-01 00:00:00Z", NOW)
    status = read(cib, StatusAnswer.decode(about), NOW)
    assert status.good
    assert [each.text for each in shown_notices(status)].count(
        f"Accepted until 2027-02-01 00:00:00Z: {lack.cause}"
    ) == 1
    assert not read(cib, StatusAnswer.decode(about), NOW + 30 * 86400).good
    more = Result([*LACK.obstacles, missing("shop.service", "file", "/opt/v3.py")])
    assert [each.item for each in read(cib, StatusAnswer.decode(overview(cib, n2=more)), NOW).verdict.problems] == [
        "/opt/v3.py"
    ]


def test_an_outage_cannot_be_accepted_and_an_accepted_absence_still_stops_an_update():
    cib = without("n2", cluster(SHOP + "location never shop -inf: n1"))
    for each in faults(cib):
        acceptances.put(cib, each.id, acceptances.FOREVER, NOW)
    status = read(cib, StatusAnswer.decode(overview(cib)), NOW)
    assert status.verdict.summary == "down (service-down)"
    assert "node-offline" in [each.code for each in updating.obstacles(status)]


def test_the_commands_leave_a_valid_configuration_and_no_trace():
    target = DocumentTarget(cib := cluster(), check=False)
    before, names = etree.tostring(cib.find("configuration")), [Identity(each).id for each in Code]
    for each in names:
        Accept(each, "2d").run(target, ANYBODY)
    assert "accepted" not in str(verify(target.load()))
    ownership.carry_over(target.load(), from_a_file := cluster())
    assert list(acceptances.read(from_a_file, 0)) == names
    for each in names:
        Unaccept(each).run(target, ANYBODY)
    assert etree.tostring(target.load().find("configuration")) == before


@pytest.mark.parametrize("command", [Accept("a b"), Accept("other-12", "soon"), Accept("other-12", "2001-01-01")])
def test_a_wrong_acceptance_is_refused(command):
    with pytest.raises(ApiError, match="expected"):
        command.run(DocumentTarget(cluster()), ANYBODY)


def test_accepted_conditions_stay_visible_and_a_misspelt_one_is_named():
    cib = cluster(SHOP + 'rsc_defaults accepted-conditions="path-missing nodes-difer"')
    assert [each.accepted for each in faults(cib, overview(cib, n2=LACK))] == ["by accepted-conditions"]
    assert "nodes-difer is no condition, and has no effect; did you mean nodes-differ?" in str(verify(cib))


def test_a_wrong_setting_does_not_inherit_the_identity_of_the_one_before():
    cib, results = cluster(), [Result([HostProblem(Unmet.BAD_SETTING, text)]) for text in ("one", "another")]
    assert len({faults(cib, overview(cib, n2=each))[0].id for each in results}) == 2


def test_a_worse_value_of_a_setting_is_the_same_fault():
    assert len({faults(database(**{"db-unsynced": f"sync_binlog={each}"}))[0].id for each in (100, 0)}) == 1


def test_unmanaging_a_clone_repairs_nothing():
    (told,) = faults(cib := database("site:Own", **{"master-db": "-INFINITY"}))
    etree.SubElement(cib.find(".//clone/meta_attributes"), "nvpair", id="m", name="is-managed", value="false")
    assert fate(told.identity, cib) == "open"


@pytest.mark.parametrize(
    ("path", "item", "explains"), [("/opt", "failed", True), ("/opt", "", False), ("/srv", "failed", False)]
)
def test_only_its_own_dead_disk_explains_a_missing_file(path, item, explains):
    cib, disk = cluster(), Result([HostProblem(Unmet.DISK_FULL, "bad", path=path, item=item)])
    about = checked(cib, n2=LACK)
    about["conditions"]["n2"] += checked(cib, key=(Topic.ROOM, "app"), n2=disk)["conditions"]["n2"]
    assert [bool(each.explained_by) for each in faults(cib, about)] == [False, explains]


def test_the_death_of_a_full_disk_is_a_new_fault_and_no_repair():
    cib, results = (
        cluster(),
        (Result([HostProblem(Unmet.DISK_FULL, "bad", path="/", item=each)]) for each in ("", "failed")),
    )
    full, dead = (checked(cib, key=(Topic.ROOM, "app"), n2=each) for each in results)
    (told,) = faults(cib, full)
    assert told.id != faults(cib, dead)[0].id and fate(told.identity, cib, dead) == "open"


def test_an_incident_is_closed_when_its_peer_or_its_place_is_gone():
    assert fate(Identity("link-silent", "", "n1", "link-1", "n9"), cluster()) == "n9 is no longer a node of the cluster"
    banned = database(more="location never dbs -inf: n2")
    assert fate(Identity("replica-behind", "dbs", "n2"), banned) == "dbs may no longer run on n2"


def test_an_accepted_absence_delays_no_other_alert():
    (absence,) = faults(cib := without("n2", cluster()))
    assert picture_of(cib, StatusAnswer.decode(overview(cib)), NOW).some_away
    acceptances.put(cib, absence.id, acceptances.FOREVER, NOW)
    assert not picture_of(cib, StatusAnswer.decode(overview(cib)), NOW).some_away


NO_SERVICE = "property fencing-enabled=false"


@pytest.mark.parametrize(
    ("more", "resting", "expected"),
    [
        ("", "", "repaired"),
        ("", "n1 n2", "open"),
        ("rsc_defaults target-role=Stopped", "n2", "open"),
        ("location never shop -inf: n1", "n2", "open"),
    ],
)
def test_a_service_that_goes_down_does_not_bring_its_spare_back(more, resting, expected):
    (told,) = faults(settled(cluster(), n2={"standby": "on"}))
    cib = settled(cluster(SHOP + more), **{node: {"standby": "on"} for node in resting.split()})
    assert [fate(each, cib) for each in (told.identity, told.identity.coarse)] == [expected] * 2


@pytest.mark.parametrize("found", ["running", "missing", "unclear"])
def test_what_a_probe_has_found_on_a_spare_ends_only_while_it_is_probed(found):
    (told,) = (each.identity for each in faults(settled(cluster(), n2={"#spare-app": found})))
    unwatched = [cluster(f"{SHOP}rsc_defaults {each}") for each in ("maintenance=true", "is-managed=false")]
    unwatched.append(settled(cluster(), n2={"maintenance": "true"}))
    assert [fate(told, each) for each in (cluster(), *unwatched)] == ["repaired", "open", "open", "open"]
    assert fate(told, cluster(NO_SERVICE)) == "app is no longer a resource of the cluster"
    unchecked = overview(cluster()) | {"conditions": {"n1": []}}
    assert fate(told, cluster(), unchecked) == "the checks are switched off"


@pytest.mark.parametrize("code", [Code.RESOURCE_BLOCKED, Code.MULTIPLE_ACTIVE, Code.SLOW_STOP])
def test_neither_a_deletion_nor_a_maintenance_repairs_a_resource(code):
    texts = SHOP, f"{SHOP}property maintenance-mode=true", NO_SERVICE
    fates = [fate(Identity(code, "shop"), cluster(each)) for each in texts]
    assert fates == ["repaired", "open", "shop is no longer a resource of the cluster"]


def test_a_node_that_is_removed_has_not_returned():
    fates = [fate(Identity(Code.NODE_OFFLINE, node), cluster()) for node in ("n2", "n9")]
    assert fates == ["repaired", "n9 is no longer a node of the cluster"]


def test_switching_fencing_off_makes_no_node_fenceable():
    assert fate(Identity(Code.NODE_NOT_FENCEABLE, "n2"), cluster()) == "fencing is switched off"


def test_a_session_with_a_router_is_not_repaired_by_a_stop_of_the_routing():
    text = f"{SHOP}primitive routing ocf:vigil:Routing\nclone routings routing"
    told = Identity(Code.ROUTER_SESSION_DOWN, "n2", "n2", "session", "192.0.2.1")
    fates = [fate(told, each) for each in (cluster(text), settled(cluster(text), n2={"standby": "on"}), cluster())]
    assert fates == ["repaired", "open", "the cluster no longer has sessions with routers"]
