"""A command shows its consequences in advance. It never asks about the objects that the user has named."""

from collections.abc import Callable
from copy import deepcopy
from pathlib import Path

import pytest
from lxml import etree

from crm.admin.editing import tracing
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs import failures, lifecycle, nodes
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.forecast.review import plan, preview
from crm.policy import inject
from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.shell import changes
from crm.shell.commandline.tree import run as crm
from crm.shell.commands import cib as cib_commands
from crm.shell.session import FileSession, LiveSession, ShellError
from crm.shell.shell import Shell

TEXT = """
node n1
node n2
primitive db ocf:vigil:Dummy
primitive web ocf:vigil:Dummy
primitive alone ocf:vigil:Dummy
primitive ping ocf:vigil:Dummy
clone everywhere ping
colocation web-db inf: web db
order db-web Mandatory: db web
location db-n1 db 100: n1
location alone-n1 alone 100: n1
location alone-not-n2 alone -inf: n2
property fencing-enabled=false
"""


def started(text: str) -> etree._Element:
    """Return a cluster of n1 and n2 in which everything has started that can."""
    configuration = Configuration(xml.empty())
    configuration.apply(parse(text), Mode.CREATE)
    cib = configuration.root
    for node in ("n1", "n2"):
        inject.node_up(cib, node)
    cib.set("have-quorum", "1")
    while not (transition := schedule(cib, 1_700_000_000)).idle:
        execute(cib, transition, 1_700_000_000, realistic=True)
    return cib


@pytest.fixture(scope="module")
def running() -> etree._Element:
    """Provide a cluster with db, web and `alone` on n1, and ping on every node. `alone` cannot leave n1."""
    return started(TEXT)


def after(cib: etree._Element, verb: object, *about: str) -> plan.Plan:
    wanted = deepcopy(cib)
    verb(DocumentTarget(wanted, check=False), *about)  # type: ignore[operator]
    found = plan.of(cib, wanted)
    assert found is not None
    return found


def test_others_are_the_stopped_resources_that_were_not_named(running: etree._Element) -> None:
    assert after(running, lifecycle.stop, "db").others(["db"]) == ("web",)
    assert after(running, lifecycle.stop, "web").others(["web"]) == ()
    assert after(running, lifecycle.stop, "db").others() == ("db", "web")


def test_naming_a_node_implies_moves_but_not_stops(running: etree._Element) -> None:
    found = after(running, nodes.standby, "n1")
    assert {line.split()[1] + " " + line.split()[2] for line in found.lines} >= {"Move db", "Move web", "Stop alone"}
    assert found.others(["n1"]) == ("alone",)


def test_a_ban_that_leaves_no_node_is_an_unrequested_stop(running: etree._Element) -> None:
    def lost(edit: Callable[[DocumentTarget], object]) -> tuple[str, ...]:
        root = deepcopy(running)
        edit(DocumentTarget(root, check=False))
        found = plan.of(running, root)
        assert found is not None
        return found.lost(["alone", "web"])

    assert lost(lambda target: moves.ban(target, "alone", "n1")) == ("alone",)
    assert lost(lambda target: moves.ban(target, "web", "n1")) == ()
    assert lost(lambda target: lifecycle.stop(target, "alone")) == ()
    assert lost(lambda target: lifecycle.delete(target, "alone", "primitive")) == ()


def test_a_move_takes_its_dependents_along(running: etree._Element) -> None:
    assert after(running, moves.move, "db", "n2").others(["db"]) == ("web",)


def test_a_change_without_effect_shows_no_plan(running: etree._Element) -> None:
    assert after(running, lifecycle.start, "web") == plan.Plan((), ())


def test_a_safe_stop_is_refused_when_others_would_suffer_and_carried_out_when_not(
    running: etree._Element, tmp_path: Path
) -> None:
    path = tmp_path / "cib.xml"
    path.write_text(xml.to_text(running))
    shell = Shell()
    shell.use(FileSession(path))

    def stop(name: str) -> None:
        changes.change(
            shell,
            lambda configuration: lifecycle.set_one(configuration.root, name, lifecycle.TARGET_ROLE, "Stopped"),
            named=[name],
            safe=True,
        )

    before = path.read_bytes()
    with pytest.raises(
        ShellError, match=r"others would be disturbed; nothing was changed\n.*Stop db \(n1\)\n.*Stop web"
    ):
        stop("db")
    assert path.read_bytes() == before
    stop("web")
    assert b'value="Stopped"' in path.read_bytes()


def test_the_plan_goes_on_until_the_cluster_is_idle(running: etree._Element) -> None:
    edited = Configuration(deepcopy(running))
    edited.apply(
        parse(
            "primitive data ocf:vigil:Stateful\nclone copies data meta promotable=true\nprimitive fs ocf:vigil:Dummy\n"
            "colocation fs-data inf: fs copies:Promoted\norder data-fs Mandatory: copies:promote fs:start"
        ),
        Mode.CREATE,
    )
    found = plan.of(edited.base, edited.root)
    assert found is not None
    done = [" ".join(line.split()[1:3]) for line in found.lines]
    assert "Promote data:0" in done or "Promote data:1" in done
    assert done[-1] == "Start fs"


def test_a_trace_restarts_nothing(running: etree._Element) -> None:
    traced = Configuration(running)
    tracing.trace(traced, "alone", "start", None, "")
    assert traced.changed
    found = plan.of(running, traced.root)
    assert found is not None
    assert (found.lines, found.disturbed) == ((), ())


# --- safeguards -------------------------------------------------------------------------------------------------------


class Answering(LiveSession):
    """Answers with one CIB, and refuses everything else."""

    def __init__(self, cib: etree._Element) -> None:
        super().__init__()
        self.cib = cib

    def query_cib(self) -> etree._Element:
        return deepcopy(self.cib)


def test_fencing_is_not_switched_off_unasked_while_a_lost_node_may_run_a_service(
    running: etree._Element, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    base = deepcopy(running)
    for pair in base.xpath("//nvpair[@name='stonith-enabled' or @name='fencing-enabled']"):
        pair.set("value", "true")
    shell, root = Shell(), deepcopy(running)
    shell.use(Answering(base))

    changes.tell_consequences(shell, base, root)  # No node is lost, so a script only gets a warning.
    for state in base.iterfind("status/node_state[@uname='n1']"):
        state.set("crmd", "offline")
        state.set("in_ccm", "false")
        root.find("status/node_state[@uname='n1']").attrib.update(state.attrib)
    shell.force = True
    with pytest.raises(ShellError, match=r"(?s)n1 is lost and may still run .*--accept multiple-active"):
        changes.tell_consequences(shell, base, root)
    monkeypatch.setattr(cib_commands, "LiveSession", lambda _: Answering(base))
    monkeypatch.setattr(cib_commands.versions, "named", lambda _live, _number: root)
    assert crm(["cib", "rollback", "3", "--force"]) == 1
    assert "n1 is lost and may still run" in capsys.readouterr().err
    shell.accepted = frozenset(("multiple-active",))
    changes.tell_consequences(shell, base, root)


# --- clean-up ---------------------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def failed_over(running: etree._Element) -> etree._Element:
    """Provide a cluster in which db failed to start on its preferred node n1, and runs on n2 with web."""
    cib = deepcopy(running)
    spec = inject.OperationSpec("db", "start", 0, "n1", 1)
    inject.operation(cib, "db_start_0@n1=1", spec, 1_700_000_001)
    for pair in cib.iter("nvpair"):
        if (pair.get("name") or "").startswith("fail-count-db"):
            pair.set("value", "INFINITY")
    while not (transition := schedule(cib, 1_700_000_002)).idle:
        execute(cib, transition, 1_700_000_002, realistic=True)
    return cib


class Recorded(LiveSession):
    """Answers with a recorded CIB, and keeps the methods that were called."""

    def __init__(self, cib: etree._Element) -> None:
        super().__init__()
        self.cib = cib
        self.called: list[str] = []

    def call(self, method: str, /, **parameters: object) -> dict[str, object]:
        self.called.append(method)
        answers = {"cib.query": {"xml": xml.to_text(self.cib)}, "resource.cleanup": {"cleared": 1}, "status": {}}
        answers["resource.refresh"] = {"cleared": 0}
        return answers[method]


def clean_up(cib: etree._Element, *words: str, shell: Shell | None = None) -> tuple[int, list[str]]:
    shell, session = shell or Shell(), Recorded(cib)
    shell.use(session)
    return crm(["resource", "cleanup", *words], shell), session.called


def test_a_cleanup_that_moves_a_running_service_says_so_and_a_script_goes_on(
    failed_over: etree._Element, capsys: pytest.CaptureFixture[str]
) -> None:
    code, called = clean_up(failed_over, "db", "n1")
    told = capsys.readouterr()
    assert (code, called[-1]) == (0, "resource.cleanup")
    assert told.out == "cleared the failures of db on n1: 1 record\n"
    assert told.err.startswith("The cluster will:\n")
    assert "Move db (n2 -> n1)" in " ".join(told.err.split())
    assert "Move web" in told.err


def test_a_cleanup_that_moves_a_running_service_asks_at_a_terminal(
    failed_over: etree._Element, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    for answer, code, cleaned in (("n", 1, False), ("y", 0, True)):
        monkeypatch.setattr("builtins.input", lambda question, answer=answer: answer)
        found, called = clean_up(failed_over, "db")
        assert (found, "resource.cleanup" in called) == (code, cleaned)
    assert "nothing was changed" in capsys.readouterr().err


def test_a_cleanup_without_consequences_asks_nothing(
    running: etree._Element, failed_over: etree._Element, capsys: pytest.CaptureFixture[str]
) -> None:
    for cib, words in ((running, ()), (running, ("db",)), (failed_over, ("db", "n2")), (failed_over, ("alone",))):
        assert clean_up(cib, *words)[0] == 0
        assert capsys.readouterr().err == ""


def test_a_refresh_that_clears_nothing_names_the_command_that_says_why(
    running: etree._Element, capsys: pytest.CaptureFixture[str]
) -> None:
    shell = Shell()
    shell.use(Recorded(running))
    assert crm(["resource", "refresh", "db"], shell) == 0
    told = capsys.readouterr()
    assert told.out == "cleared the history of db: 0 records\n"
    assert "crm why db" in told.err


def test_the_preview_of_a_cleanup_changes_nothing(
    failed_over: etree._Element, capsys: pytest.CaptureFixture[str]
) -> None:
    shell, session = Shell(), Recorded(failed_over)
    shell.use(session)
    assert crm(["--preview", "resource", "cleanup", "db"], shell) == 0
    assert "resource.cleanup" not in session.called
    assert "Move" in capsys.readouterr().out


@pytest.mark.parametrize("level", ["node", "configure"])
def test_no_command_deletes_a_node_that_may_still_run_services(
    running: etree._Element, capsys: pytest.CaptureFixture[str], level: str
) -> None:
    cib = deepcopy(running)
    for pair in cib.iterfind(".//nvpair[@name='fencing-enabled']"):
        pair.set("value", "true")
    for state in cib.iterfind("status/node_state[@uname='n1']"):
        state.attrib.update({"in_ccm": "false", "crmd": "offline", "join": "down", "expected": "down"})
    shell, session = Shell(), Recorded(cib)
    shell.use(session)
    assert crm([level, "delete", "n1", "--force"], shell) == 1
    assert "n1 has left and may still run" in capsys.readouterr().err
    assert "cib.apply" not in session.called


def test_a_failed_member_is_cleaned_up_with_its_group_and_running_members_stay_running() -> None:
    cib = started(
        "node n1\nnode n2\nprimitive a ocf:vigil:Dummy op monitor interval=10s\nprimitive b ocf:vigil:Dummy\n"
        "group both a b\nprimitive c ocf:vigil:Dummy\nproperty fencing-enabled=false"
    )
    before = deepcopy(cib)
    for name in ("a", "c"):
        state = inject.node_state(cib, "n1")
        inject.count_failure(state, name, "monitor", 10_000, 1_700_000_001)
    alone, whole = deepcopy(cib), deepcopy(cib)
    assert not failures.forget_in(alone, "b", None, alone=True)
    assert failures.forget_in(whole, "b", None)
    assert {(pair.get("name") or "").partition("#")[0] for pair in whole.iterfind("status//nvpair")} >= {"fail-count-c"}
    assert not [pair for pair in whole.iterfind("status//nvpair") if "count-a#" in (pair.get("name") or "")]
    assert failures.forget_in(whole, None, "n1")
    assert schedule(whole, 1_700_000_002).idle == schedule(before, 1_700_000_002).idle is True


@pytest.mark.parametrize("setting", ["target-role=Stopped", "maintenance=true"])
def test_no_fencing_is_announced_for_a_new_remote_node(setting: str) -> None:
    before = started("node n1\nnode n2\nprimitive power stonith:fence_dummy")
    configuration = Configuration(deepcopy(before))
    configuration.apply(parse(f"primitive r1 ocf:pacemaker:remote meta {setting}"), Mode.CREATE)
    assert plan.of(before, configuration.root) == plan.Plan((), ())


def test_no_start_is_announced_on_a_remote_machine_that_the_change_gets_fenced() -> None:
    before = started(
        "node n1\nprimitive power stonith:fence_dummy\nprimitive r1 ocf:pacemaker:remote\n"
        "primitive web ocf:vigil:Dummy\nlocation there web 100: r1\nprimitive log ocf:vigil:Dummy\nclone logs log"
    )
    configuration = Configuration(deepcopy(before))
    configuration.apply(parse("rsc_ticket needed site: web loss-policy=fence"), Mode.CREATE)
    found = plan.of(before, configuration.root)
    assert found.fenced == ("r1",)
    assert [step for step in found.steps if step.change == "Start"] == []


@pytest.mark.parametrize(("primary", "standby"), [("n1", "n2"), ("n2", "n1")])
def test_a_deleted_clone_has_only_one_promoted_instance(primary: str, standby: str) -> None:
    clone = "primitive st ocf:vigil:Stateful\nclone both st meta promotable=true\n"
    cib = started(TEXT.replace(f"node {primary}", f"node {primary} attributes master-st=10") + clone)
    wanted = deepcopy(cib)
    wanted.find(".//resources").remove(wanted.find(".//clone[@id='both']"))
    assert {each.where for each in plan.of(cib, wanted).steps} == {f"Promoted {primary}", f"Unpromoted {standby}"}
    assert "".join(preview.of(wanted)).count("Promoted") == 1
