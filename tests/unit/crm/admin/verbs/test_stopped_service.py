"""`crm status` begins with the service that is down, and names the command that explains it."""

from dataclasses import replace

from crm.health.codes import Code
from crm.health.finding import Finding
from crm.health.row import Level
from crm.health.status.headline import shown_notices, stopped_service
from crm.health.status.model import WAITS, ClusterStatus, Failure, NodeStatus, ResourceStatus, State

IP = ResourceStatus("ip", "primitive", "ocf:heartbeat:IPaddr2", State.STARTED, ("n1",))
NOT_GRANTED = "ticket T is not granted to this site"
WEB = ResourceStatus("web", "primitive", "ocf:heartbeat:nginx", State.STOPPED)


def cluster(*resources: ResourceStatus, failures: tuple[Failure, ...] = ()) -> ClusterStatus:
    return ClusterStatus("c", "n1", True, "n1", True, "", "", "0.1.0", "", 1000, resources=resources, failures=failures)


def test_the_hint_names_the_member_of_a_group_that_is_down() -> None:
    notice = stopped_service(cluster(ResourceStatus("site", "group", "", State.MIXED, ("n1",), (), "", (IP, WEB))))
    assert notice is not None
    assert (notice.severity, notice.cause) == (Level.ERROR, "site is down.")
    assert notice.remedy.endswith("crm why web")


def test_the_reason_is_the_message_of_the_agent() -> None:
    failure = Failure("web", "n1", "start", 0, 1, "error", "No space left on device.", 0)
    notice = stopped_service(cluster(WEB, failures=(failure,)))
    assert notice is not None
    assert notice.cause == "web is down: n1 cannot start it: No space left on device."


def test_nothing_is_said_while_all_run_or_are_stopped_on_purpose() -> None:
    off = ResourceStatus("web", "primitive", "", State.STOPPED, (), ("disabled",))
    assert stopped_service(cluster(IP, off)) is None


def test_a_service_on_a_lost_node_is_no_running_service() -> None:
    lost = ResourceStatus("web", "primitive", "", State.STARTED, ("n2",), ("on a lost node",))
    nodes = (NodeStatus("n1", "1", "", "online"), NodeStatus("n2", "2", "", "UNCLEAN"))
    notice = stopped_service(replace(cluster(IP, lost), nodes=nodes))
    assert notice is not None
    assert notice.cause == "web ran on n2, and the connection to it is lost."
    assert notice.remedy.endswith("crm why web")


def test_a_repair_is_named_if_all_failures_need_it() -> None:
    full = Failure("web", "n1", "start", 0, 1, "error", "No space left on device", 0, hint="the disk is full: df -h")
    notice = stopped_service(cluster(WEB, failures=(full, replace(full, node="n2"))))
    assert notice is not None
    assert notice.remedy.startswith("On n1 and n2: the disk is full: df -h\n")
    notice = stopped_service(cluster(WEB, failures=(full, replace(full, node="n2", reason="expired", hint=""))))
    assert notice is not None
    assert "df -h" not in notice.remedy


def test_with_several_services_down_the_reason_names_its_service() -> None:
    failure = Failure("web", "n1", "start", 0, 1, "error", "No space left on device", 0)
    notice = stopped_service(cluster(WEB, replace(WEB, id="shop"), failures=(failure,)))
    assert notice is not None
    assert notice.cause == "web and shop are down. web: n1 cannot start it: No space left on device."


def test_the_repair_names_the_machine_and_the_command_that_follows() -> None:
    hint = "install the package, then: crm resource cleanup web"
    missing = Failure("web", "n2", "stop", 0, 5, "not installed", "agent ocf:x:web is not installed", 0, hint=hint)
    notice = stopped_service(cluster(WEB, failures=(missing,)))
    assert notice is not None
    assert notice.cause == "web is down: n2 cannot stop it: agent ocf:x:web is not installed."
    assert notice.remedy.splitlines()[:2] == ["On n2: install the package", "Then:  crm resource cleanup web"]


def test_a_long_message_begins_with_its_cause_and_ends_once() -> None:
    text = f"could not bind to port 80 {'and so on ' * 20}(start did not end within 20 s)"
    notice = stopped_service(cluster(WEB, failures=(Failure("web", "n1", "start", 0, 1, "error", text, 0),)))
    assert notice is not None
    assert notice.cause.startswith("web is down: n1 cannot start it: could not bind to port 80 and so on")
    assert notice.cause.endswith("…") and len(notice.cause) < 170


def test_a_start_after_a_failure_names_the_failure() -> None:
    starting = replace(WEB, state=State.STARTING, nodes=("n2",))
    failure = Failure("web", "n1", "start", 0, 1, "error", "syntax error", 0)
    notice = stopped_service(cluster(starting, failures=(failure,)))
    assert notice is not None
    assert (notice.severity, notice.cause) == (Level.WARNING, "web is starting on n2: it failed on n1: syntax error.")
    assert stopped_service(cluster(starting)) is None


def test_the_wait_of_a_service_is_mentioned_once() -> None:
    hint = "Only if no other site holds T:  crm site ticket grant T"
    ticket = Finding(Code.TICKET_MISSING, Level.WARNING, "web", f"{WAITS}web: {NOT_GRANTED}.", hint, reason=NOT_GRANTED)
    other = Finding(Code.FENCING_DISABLED, Level.NOTICE, "", "Fencing is switched off.")
    status = replace(cluster(replace(WEB, reason="ticket T is not granted")), found=(ticket, other))
    first, *others = shown_notices(status)
    assert first.text == "web is down: ticket T is not granted."
    assert first.hint.splitlines()[0] == hint
    assert [each.text for each in others] == [other.cause]


def test_an_old_failure_does_not_hide_the_reason_that_stops_the_service_everywhere() -> None:
    nodes = (NodeStatus("n1", "1", "", "online"), NodeStatus("n2", "2", "", "online"))
    web = replace(WEB, reason="ticket T is not granted")
    old = Failure("web", "n2", "start", 0, 1, "error", "port in use", 0, hint="stop the other program")
    hint = "Only if no other site holds T:  crm site ticket grant T"
    ticket = Finding(Code.TICKET_MISSING, Level.WARNING, "web", f"{WAITS}web: {NOT_GRANTED}.", hint, reason=NOT_GRANTED)
    notice = stopped_service(replace(cluster(web, failures=(old,)), nodes=nodes, found=(ticket,)))
    assert notice is not None
    assert notice.cause == "web is down: ticket T is not granted, and n2 cannot start it: port in use."
    assert notice.remedy.splitlines()[0] == hint


def test_a_service_stopped_by_hand_comes_last_with_the_command_that_starts_it() -> None:
    off = replace(WEB, flags=("disabled",))
    power = ResourceStatus("power", "primitive", "stonith:fence_x", State.STOPPED, (), ("disabled",))
    service, device = shown_notices(cluster(IP, off, replace(off, id="db"), power))
    assert (service.level, service.text) == (
        Level.NOTICE,
        "web and db are stopped on purpose (target-role=Stopped).",
    )
    assert service.hint == "To start them:  crm resource start web db"
    assert device.text == "power is stopped on purpose (target-role=Stopped), so it fences no node."
    assert shown_notices(cluster(IP)) == ()


def test_a_remote_node_is_no_reason_why_its_connection_is_stopped() -> None:
    connection = ResourceStatus("r1", "primitive", "", State.STOPPED, reason="n1 is in standby")
    nodes = (NodeStatus("n1", "1", "", "standby"), NodeStatus("r1", "r1", "remote", "offline"))
    notice = stopped_service(replace(cluster(connection), nodes=nodes))
    assert notice is not None
    assert notice.cause == "r1 is down: n1 is in standby."
