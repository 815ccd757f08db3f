"""Regression seeds of whole clusters, named after the fault that each one found.

The rules behind them have tests of their own in tests/unit/crm/core/controller.
"""

import pytest

from crm.simulator.cluster import editing, rare_options
from crm.simulator.cluster.course import run

ONCE_FAILED = {
    "a-blocked-instance-that-kept-a-node-empty-until-the-recheck": 2910001022,
    "a-node-given-up-before-the-first-membership-was-delivered": 2860000964,
    "a-notification-that-missed-a-moving-connection": 2500001676,
    "a-stop-that-waited-behind-a-start": 2500001746,
    "a-start-that-overtook-the-check-of-the-storage": 2400001655,
    "a-guest-in-maintenance-that-all-restarted-crms-had-forgotten": 2300000348,
    "started-while-a-migration-had-arrived-elsewhere": 700033,
    "cut-off-during-a-migration-without-fencing": 7000617,
    "a-fail-count-cleared-without-end": 7001117,
    "cut-off-before-it-heard-of-a-migration": 181,
    "clone-and-device-started-without-end": 390594089,
    "promoted-before-a-returning-node-was-unfenced-and-probed": 2792000075,
    "two-partitions-that-ignore-quorum-and-have-fenced-each-other": 2796000043,
    "promoted-before-a-restarted-crm-was-probed": 161746718,
    "own-attributes-lost-while-joining-twice": 951072540,
    "a-fenced-node-back-before-the-confirmation": 304,
    "a-stop-that-nobody-heard-of": 2010,
    "a-removed-resource-whose-stop-was-lost": 217907490,
    "a-removed-resource-that-was-forgotten-while-it-ran": 213533530,
    "a-group-that-moves-once-more-at-the-recheck": 976015000,
    "cut-off-from-its-storage-and-nobody-knew-its-life": 8050,
    "cut-off-from-its-storage-and-not-let-go": 9068,
    "a-late-word-about-a-life-that-was-over": 117444086,
    "a-client-whose-change-was-sent-before-there-was-a-view": 613,
    "a-remote-node-lost-between-its-probe-and-its-monitor": 1343,
    "a-remote-node-lost-and-then-forgotten": 83,
    "a-promoted-role-that-moves-once-more-at-the-recheck": 97709868,
    "let-go-while-something-was-on-its-way-to-it": 777321178,
    "written-down-as-off-and-back-already": 777320929,
    "cut-off-from-its-storage-twice-in-one-life": 777321177,
    "cut-off-from-its-storage-and-nobody-could-tell": 777320848,
    "cut-off-from-its-storage-and-back-without-a-restart": 117443281,
    "a-machine-started-again-and-never-written-down-as-gone": 587799678,
    "sent-to-a-machine-while-nobody-was-connected": 460820714,
    "a-node-whose-crm-never-came-and-that-ran-things": 460820184,
    "a-probe-that-could-not-tell-and-was-never-repeated": 460820044,
    "starts-refused-before-the-probes-had-told": 460821590,
    "an-answer-of-the-fencer-before-the-controller-knew-the-view": 465074106,
    "a-cleared-failure-that-the-executor-had-not-forgotten": 465074351,
    "decided-with-the-quorum-of-an-earlier-view": 465076278,
    "arrived-while-the-crm-was-away-and-denied-by-its-executor": 587800023,
    "a-guest-whose-machine-had-died-and-was-forgotten": 777321175,
    "a-fail-count-cleared-while-its-node-was-away": 117443541,
    "a-connection-that-was-refreshed-when-its-node-was-gone": 902136201,
    "a-promoted-role-with-notifications-that-moves-once-more": 692399771,
    "a-live-migration-that-the-recheck-wants": 692400680,
    "a-node-that-can-be-fenced-by-nobody-but-itself": 121609936,
    "a-guest-whose-machine-had-died-a-moment-ago": 121610043,
    "a-stop-that-was-forgotten-by-a-refresh": 121610564,
    "a-virtual-machine-that-died-unseen-before-its-node-left": 121613531,
    "a-slow-stop-and-a-write-that-a-cut-network-did-not-deliver": 121612244,
    "closed-while-a-storage-device-was-at-work": 121609344,
    "cut-off-from-its-storage-when-it-was-back": 121606403,
    "both-halves-cut-each-other-off-from-the-storage": 692400568,
    "a-failure-forgotten-before-its-count-was-told": 692400358,
    "unfenced-after-it-was-cut-off-and-then-lost": 3344550053,
    "a stop on a lost remote node does not keep the cluster busy": 1720000366,
    "a node leaves an unmanaged resource running when it shuts down": 1740000090,
    "a node left in maintenance leaves again before it has joined": 309,
    "a refresh arrives when a node has left with running resources": 1770000195,
    "an operation was ordered on a node that had died": 1770000345,
    "a suspended node waits in vain for the one that has taken over": 1770001605,
    "an order waits for a remote node that reports its history first": 1770002078,
    "the target of a live migration has never received its order": 1770001805,
    "a slow probe looked before a live migration arrived": 1770002373,
    "a running resource was deleted in maintenance before its node left": 1770000550,
    "the daemons of a sound cluster are back before deadtime": 1900000212,
    "a sound cluster with no-quorum-policy=suicide keeps its majority": 1900000388,
    "the goodbye of a leaving DC overtakes its last messages": 2700000014,
    "the leader remembers the goodbye of a node that was back and is lost": 2710000634,
    "a restarted crm fences before its view allows changes": 2781000124,
    "a client has replaced the options, and with them have-watchdog": 2785000123,
}


@pytest.fixture(autouse=True)
def _as_they_were_found(monkeypatch: pytest.MonkeyPatch) -> None:
    """Leave out the rare options and the edits. With them, these seeds would take another course."""
    monkeypatch.setattr(rare_options, "SHARE", 0)
    monkeypatch.setattr(editing, "SHARE", 0)


@pytest.mark.parametrize("seed", ONCE_FAILED.values(), ids=ONCE_FAILED)
def test_regression_seeds_pass(seed: int) -> None:
    assert run(seed).failure == ""


def test_a_refresh_of_everything_starts_nothing_that_runs_in_a_guest() -> None:
    """The trap: a guest can count as gone while its machine is being probed. Then only the interlock keeps its services
    from starting elsewhere.
    """
    outcome = run(692398588)
    assert (outcome.failure, outcome.refused) == ("", [])


FOUND_WITH_EDITS = {
    "a migration target is probed again while its source is lost": 2981005112,
    "the unfencing of a former DC ends after that of the present one": 2981018576,
    "a maintenance ends while a node with running resources is away": 2981019640,
    "a maintenance ends after the order to leave, which a restarted crm has got": 2981019737,
    "a stopped member is between a blocked one and the first of their group": 2981020882,
    "a DC without quorum leaves after a client has deleted have-watchdog": 2981027649,
    "a maintenance ends while the DC decides to let the node leave": 2981027221,
    "a failed probe expires on a node that has left in maintenance": 2981030181,
    "the first connection to a machine that runs on is unmanaged while it starts": 2981034475,
    "the result of a fencing overtakes a view in which the node has no crm": 2981035150,
    "a stopped resource without its ticket is declared failed": 2981035803,
    "a resource migrates on after it has arrived from a node that was then fenced": 2981038189,
    "a node returns just after its shutdown lock has expired": 2981041440,
    "a storage device acts late, for a member that has given up": 2981043764,
    "a crm restarts while it stops the last member of a group with a gap": 2981043072,
    "a node with a read-only disk joins a view with a lower number than its last one": 2981048513,
    "the target of a live migration loses its messaging and is shut down": 2981060153,
    "both ends of a live migration restart, and the status section is lost": 2981063708,
    "a notification waits for a crm that never returns": 2981064128,
    "a node forgets a view with changes, because its disk was read-only": 2981072729,
    "a guest has died while its connection is on a node in maintenance": 2981079112,
    "a member starts a service on a guest during a split, and the others remove the guest": 2981081834,
    "the DC changes while a service stops that was refreshed and deleted": 2981081980,
    "a probe replaces the stop after a live migration, whose target is fenced": 2981082006,
    "a connection is refreshed on a member in maintenance, while a ticket is missing": 2981086773,
    "a node boots into a frozen part of the cluster, whose only other node is fenced": 2981088527,
    "a guest dies during a start and a stop, and its connection is stopped before it times out": 2981098502,
    "two nodes cut each other off from the storage, and one of them burns out": 2981098861,
    "a crm crashes before it stops a locked resource, which is never probed on that node": 2981109061,
    "a node returns in maintenance to a part that has lost quorum, and would fence itself": 2981111115,
    "a frozen node is cut off from a storage whose device has changed": 2981112098,
    "a node is back without a crm before its fencing is confirmed": 2981114031,
    "vigil-remote restarts during the stop of a group member": 2981117971,
    "a service that has died blocks a shutdown, and is refreshed": 2981118019,
    "the fencing history is cleared during a fencing that began before a split": 2981121375,
    "a supervisor would die on a read-only disk, where nothing else may break": 2981122106,
    "the source of a live migration stays cut off, and fencing is disabled": 2981123650,
    "the target of a connection is refreshed between the halves of its move": 2981124081,
    "a start on a guest overtakes the history of its resumed connection": 2981130385,
    "a member shuts down after a live migration to a guest whose connection is awaited": 2981131179,
    "a clone is refreshed and renamed while its reload hangs on a node that shuts down": 1054729518,
    "a unique clone becomes anonymous and goes into maintenance, and a node leaves": 2981143172,
    "a failure with on-fail=standby expires while a plan is checked": 1085834913,
}


@pytest.mark.parametrize("seed", FOUND_WITH_EDITS.values(), ids=FOUND_WITH_EDITS)
def test_regression_seeds_with_rare_options_and_edits_pass(seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.undo()
    assert run(seed).failure == ""
