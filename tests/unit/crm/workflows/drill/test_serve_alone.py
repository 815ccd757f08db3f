"""What `crm cluster serve-alone` says, refuses and does, on a document."""

import time
from dataclasses import asdict

import pytest
from test_drill_procedure import Cluster

from agents.services.units.facts import Address, Machine
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs import attributes
from crm.admin.verbs.problems import VerbError
from crm.api.status_answer import StatusAnswer
from crm.health.status.read import read
from crm.policy import inject
from crm.workflows.serve_alone import work

SITE = """primitive db ocf:vigil:PostgreSQL params pgdata=/d first_primary=n1 password=x
clone dbs db meta promotable=true
primitive vip ocf:vigil:IPaddr params ip=192.0.2.9
primitive off ocf:vigil:Dummy meta target-role=Stopped
property db-copies="{} database=7 era=1 serial=3"
"""
FOLLOWED = "primary=n2 standbys=n1,n3 mode=sync"


class Alone(Cluster):
    """Only n1 has returned. Its keeper finds this `condition`, and takes an order."""

    def __init__(self, record=FOLLOWED, condition="uninformed"):
        self.members, self.quorate, self.owner, self.heard, self.orders = ["n1"], False, "", "dead", []
        super().__init__(SITE.format(FOLLOWED))
        attributes.put(self, attributes.option("db-copies"), f"{record} database=7 era=1 serial=4")
        for node in ("n2", "n3"):
            inject.node_down(self.load(), node)
        self.set("replication-db", condition)

    def set(self, name, value):
        attributes.put(self, attributes.transient("n1", name), value)

    @property
    def about(self):
        view, served = {"id": "1.1", "members": [{"name": each} for each in self.members]}, {"n2": 86_400_000 * 400}
        history = {"first_ms": 1, "deleted_ms": 0, "unnamed_ms": 0, "last_ms": served}
        quorum = {"quorate": self.quorate, "reason": "1 of 3 votes"}
        return {
            "node": "n1",
            "dc": "n1",
            "view": view,
            "busy": False,
            "quorum": quorum,
            "served": {"db": history},
            "releases": {"n1": "0.5.0"},
        }

    def call(self, method, /, **params):
        match method:
            case "status":
                return self.about
            case "messaging.query":
                return {"peers": [{"name": "n2", "state": self.heard}], "present_votes": 1}
            case "application.inspect":
                return asdict(Machine({}, Address(owner=self.owner)))
            case "quorum.change":
                self.quorate = True
                self.orders.append(params["action"])
                return {}
            case "events.request":
                return {}
            case "attribute.update" if params["name"] == "db-take-over":
                self.orders.append(params["value"])
                raise VerbError("failed", "it does not start")
        return super().call(method, **params)

    def plan(self):
        return work.plan(self, Configuration(self.load()), limit_s=1)


@pytest.mark.parametrize(
    ("record", "words"),
    [
        (FOLLOWED, "when n1 last saw it serve. Until then n1 had every committed row"),
        ("primary=n1 standbys=n2 mode=sync", "Until then n1 was the primary"),
        ("primary=n2 standbys=n1 mode=async", "and the last ones before that"),
        ("primary=n2 standbys=n3 mode=sync", "and older ones: n1 was not following n2"),
    ],
)
def test_it_says_what_each_service_may_lose_and_asks_once(record, words):
    made = Alone(record).plan()
    said = "\n".join(made.steps)
    assert words in said and "all rows that n2 and n3 wrote after 1971-02-0" in said
    assert "vip has no data that the cluster copies" in said and "off is stopped on purpose" in said
    assert made.questions == ("Are n2 and n3 certainly off, and shall n1 serve alone, with these losses?",)


@pytest.mark.parametrize(
    ("name", "value", "words"),
    [
        ("members", ["n1", "n3"], "n1 is not alone: it sees n3"),
        ("heard", "alive", "n2 is not off"),
        ("owner", "02:00:00:00:00:02", "has the address 192.0.2.9"),
    ],
)
def test_it_refuses_if_another_node_lives(name, value, words):
    setattr(cluster := Alone(), name, value)
    with pytest.raises(VerbError, match=words):
        cluster.plan()


def test_a_node_that_returns_after_the_answer_ends_it():
    made = (cluster := Alone()).plan()
    cluster.members.append("n2")
    with pytest.raises(Exception, match="n2 is back"):
        made.perform(cluster, "crm")
    assert not cluster.orders


@pytest.mark.parametrize("condition", ["old", "stranger", "unusable", "disconnected"])
def test_a_copy_that_is_worse_than_it_was_said_is_not_chosen(condition):
    report = (cluster := Alone(condition=condition)).plan().perform(cluster, "crm")
    assert cluster.orders == ["expected-votes"] and report.failures[0].endswith("crm database restore db n1")


@pytest.mark.parametrize(
    ("record", "condition"), [(FOLLOWED, "uninformed"), ("primary=n2 standbys=n3 mode=sync", "disconnected")]
)
def test_a_choice_that_fails_is_taken_back(record, condition):
    report = (cluster := Alone(record, condition)).plan().perform(cluster, "crm")
    assert "it does not start" in report.failures[0] and cluster.orders == ["expected-votes", "restore", None]


@pytest.mark.parametrize("quorate", [False, True])
def test_the_outage_of_a_lone_node_names_the_command(quorate):
    cluster = Alone()
    cluster.quorate = quorate

    def remedies():
        found = read(cluster.load(), StatusAnswer.decode(cluster.about), int(time.time())).verdict.problems
        return "".join(each.remedy for each in found if (each.code, each.subject) == ("service-down", "dbs"))

    assert "crm cluster serve-alone" in remedies()
    cluster.members.append("n2")
    assert "serve-alone" not in remedies()
