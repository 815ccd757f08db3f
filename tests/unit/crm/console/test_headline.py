"""The headline says which services run. For a service that is down, it says since when and why."""

from dataclasses import replace

from crm.api.status_answer import FenceRequest
from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.row import Level
from crm.health.status.headline import Health, headline
from crm.health.status.model import (
    ON_LOST_NODE,
    REPAIR_FENCING,
    WAITS,
    Ban,
    Cause,
    ClusterStatus,
    FailCount,
    Failure,
    NodeStatus,
    ResourceStatus,
    State,
)

NODES = (NodeStatus("n1", "1", "member", "online"), NodeStatus("n2", "2", "member", "online"))
POWER = ResourceStatus("power", "primitive", "stonith:fence_ipmilan", State.STARTED, ("n1",))


def service(name: str, state: State = State.STARTED, *nodes: str, **more: object) -> ResourceStatus:
    return replace(ResourceStatus(name, "primitive", "ocf:heartbeat:Dummy", state, nodes), **more)


def cluster(*resources: ResourceStatus, **more: object) -> ClusterStatus:
    plain = ClusterStatus("c", "n1", True, "n1", True, "", "", "0.1.0", "", 1000, nodes=NODES)
    return replace(plain, resources=(POWER, *resources), **more)


def test_all_services_run_and_fence_devices_are_not_counted() -> None:
    found = headline(cluster(service("web", State.STARTED, "n1"), service("db", State.STARTED, "n2")))
    assert (found.health, found.text) == (Health.GOOD, "All 2 services run")


def test_a_single_service_is_named() -> None:
    assert headline(cluster(service("web", State.STARTED, "n1"))).text == "web runs"


def test_a_new_cluster_has_no_service() -> None:
    assert headline(cluster()).text == "No service is configured yet"


def test_a_service_that_is_down_has_time_reason_and_command() -> None:
    status = cluster(
        service("web", State.STOPPED),
        service("db", State.STARTED, "n1"),
        nodes=(NODES[0], replace(NODES[1], state="offline")),
        failures=(Failure("web", "n1", "start", 0, 1, "error", "port 80 is in use", 940, hint="Free the port"),),
        fail_counts=(FailCount("web", "n1", "INFINITY", "", True),),
        fencing=(FenceRequest("n2", "off", "done", "peer is unexpectedly down", "power", "", 930, 931),),
        causes=(Cause("web", nodes=("n2",)),),
    )
    found = headline(status)
    assert found.health is Health.DOWN
    assert found.text == "web is down"
    assert found.reason == "n2 is lost, and n1 cannot start it: port 80 is in use"
    assert found.since == 930
    assert found.steps == ("On n1: Free the port", "Then:  crm resource cleanup web")


def test_a_service_stopped_on_purpose_is_no_alarm() -> None:
    found = headline(cluster(service("web", State.STOPPED, flags=("disabled",)), service("db", State.STARTED, "n1")))
    assert (found.health, found.text) == (Health.GOOD, "db runs; web is stopped on purpose")


def test_many_failed_services_are_counted() -> None:
    found = headline(cluster(*(service(f"s{number}", State.STOPPED) for number in range(6))))
    assert found.text == "s0, s1, s2 and 3 more are down"


def test_without_quorum_that_is_the_reason() -> None:
    text = "No quorum: 1 of 3 votes. no-quorum-policy=stop: all resources are stopped."
    notice = Finding(Code.NO_QUORUM, Level.ERROR, "", text)
    nodes = (NODES[0], replace(NODES[1], state="UNCLEAN"))
    found = headline(cluster(service("web", State.STOPPED), quorate=False, found=(notice,), nodes=nodes))
    assert (found.health, found.text) == (Health.DOWN, "web is down")
    assert found.reason.startswith(
        "n2 is lost, and services may run only where more than half of the votes are. No quorum"
    )
    assert found.steps == ("Switch n2 on, or repair the network to it.",)
    running = headline(cluster(service("web", State.STARTED, "n1"), quorate=False, found=(notice,)))
    assert (running.health, running.text) == (Health.DOWN, "web runs")


def test_a_service_on_a_lost_node_is_down_and_the_notice_has_the_steps() -> None:
    """The service is unavailable, although the CIB still lists it as started."""
    hint = "Only if you have made sure that n2 is off:  crm node clearstate n2"
    text = f"{WAITS}n2 must be fenced, and 5 attempts have failed: power: refused."
    notice = Finding(Code.FENCING_WAITS, Level.ERROR, "n2", text, f"{REPAIR_FENCING}\n{hint}")
    nodes = (NODES[0], replace(NODES[1], state="UNCLEAN"))
    web = service("web", State.STARTED, "n2", flags=(ON_LOST_NODE,))
    found = headline(cluster(web, service("db", State.STARTED, "n1"), nodes=nodes, found=(notice,)))
    assert (found.health, found.text, found.steps[-1]) == (Health.DOWN, "web is down", hint)
    assert found.steps[0].startswith("If you can repair the fence device")
    assert found.reason.startswith("it ran on n2, and the connection to n2 is lost")


def test_a_service_that_waits_for_a_ticket_says_so() -> None:
    hint = "Only if no other site holds T:  crm site ticket grant T"
    reason = "ticket T is not granted to this site"
    notice = Finding(Code.TICKET_MISSING, Level.WARNING, "web", f"{WAITS}db, web: {reason}.", hint, reason=reason)
    found = headline(cluster(service("web", State.STOPPED), found=(notice,)))
    assert (found.reason, found.steps) == ("ticket T is not granted to this site", (hint,))


def test_a_forgotten_ban_is_named_with_the_command_that_ends_it() -> None:
    bans = tuple(Ban(f"cli-ban-web-on-{node}", "web", node, prefers=False) for node in ("n2", "n1"))
    found = headline(cluster(service("web", State.STOPPED, reason="banned everywhere"), bans=bans))
    assert found.reason == "banned everywhere"
    assert found.steps == ("Somebody has kept it off n1 and n2. Allow it there again:  crm resource clear web",)


def test_an_unrelated_notice_is_not_given_as_the_reason_for_a_failure() -> None:
    risk = Finding(
        Code.NODE_NEVER_JOINED,
        Level.ERROR,
        "n3",
        "n3 is listed in vigil.toml and has never joined.",
        "Let it join:  crm cluster invite n3",
    )
    failure = Failure("web", "n1", "start", 0, 1, "error", "port in use", 940)
    found = headline(cluster(service("web", State.STOPPED), found=(risk,), failures=(failure,)))
    assert found.reason == "n1 cannot start it: port in use"


def test_a_clone_with_one_instance_left_still_serves() -> None:
    rows = (
        ResourceStatus("db", "instances", "", State.STARTED, ("n1",)),
        ResourceStatus("db", "instances", "", State.STOPPED, ("n2",)),
    )
    found = headline(cluster(ResourceStatus("db-clone", "clone", "ocf:heartbeat:Dummy", State.MIXED, children=rows)))
    assert found.text == "db-clone runs"


def test_a_lost_node_is_a_warning_while_everything_runs() -> None:
    status = cluster(
        service("web", State.STARTED, "n1"),
        nodes=(NODES[0], replace(NODES[1], state="offline")),
        fencing=(FenceRequest("n2", "off", "done", "peer is unexpectedly down", "power", "", 930, 931),),
    )
    found = headline(status)
    assert (found.health, found.reason) == (Health.WARNING, "n2 is offline: it fell silent and was fenced")


def test_a_manual_confirmation_is_not_shown_as_fencing() -> None:
    said = FenceRequest("n2", "off", "done", "peer is unexpectedly down", "", "n2 is off on the word of root", 930, 931)
    nodes = (NODES[0], replace(NODES[1], state="offline"))
    found = headline(cluster(service("web", State.STARTED, "n1"), nodes=nodes, fencing=(said,)))
    assert found.reason == "n2 is offline: somebody has confirmed that it is off"


def test_nodes_with_the_same_reason_are_named_together() -> None:
    failures = tuple(Failure("web", node, "start", 0, 1, "error", "port in use", 940) for node in ("n2", "n1"))
    found = headline(cluster(service("web", State.STOPPED), failures=failures))
    assert found.reason == "n1 and n2 cannot start it: port in use"
