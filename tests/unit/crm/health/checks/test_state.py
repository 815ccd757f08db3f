"""What counts as the state of an application, and when it is a finding."""

import os
import re
import subprocess
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from test_condition_findings import NOW, SHOP, cluster, overview, problems

from agents.checks.check import Result, is_in
from agents.checks.notes import Notes
from agents.services.units import inspection, packages, state_folders
from agents.services.units.facts import Unit
from agents.services.units.settings import UnitSettings
from agents.storage.mirror import embedded_databases
from crm.api.status_answer import StatusAnswer
from crm.health.status.read import read


def command(line):
    return f"{{ path={line.split()[0]} ; argv[]={line} ; ignore_errors=no }}"


def application(followed=(), name="shop.service", **properties):
    shown = {"Id": name, "ExecStart": command("/opt/shop/serve"), **properties}
    return UnitSettings(Unit(name, running=True), [shown], Notes(), lambda path: is_in(path, followed))


@pytest.fixture
def look(tmp_path, monkeypatch):
    """Treat this process as the unit, and its temporary folder as a disk."""
    monkeypatch.setattr(state_folders.dispensable, "VOLATILE", re.compile(f"(?!{tmp_path}/)"))
    monkeypatch.setattr(state_folders.mounts, "mounted", lambda: {f"{tmp_path}/nas": "nfs4"})
    monkeypatch.setattr(state_folders.State, "_pids", [str(os.getpid())])

    def places(followed=(), **properties):
        found = state_folders.State(application(followed, **properties), followed)
        named = {os.path.relpath(each.path, tmp_path): each for each in found.places()}
        return SimpleNamespace(places=named, with_host_name=found.with_host_name())

    return places


def made(path, text="data"):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path


@pytest.mark.parametrize(
    ("name", "mode", "counts"),
    [
        *((name, "a", True) for name in ("a/rows.db", "a/orders.jsonl", "a/000003.log")),
        *(
            (name, "a", False)
            for name in ("a/x.log", "a/x.log.1", "a/logs/errors", "a/x.pid", "a/cache/x", "nas/rows.db")
        ),
        ("a/rows.db", "r", False),
    ],
)
def test_a_file_that_is_open_for_writing_gives_its_folder_away(tmp_path, look, name, mode, counts):
    with made(tmp_path / name).open(mode):
        assert [(path, each.firm, each.written) for path, each in look().places.items()] == [("a", True, True)] * counts
        assert not look([str(tmp_path / "a")]).places


def test_of_a_folder_that_follows_in_part_the_rest_is_named(tmp_path, look):
    for name in ("uploads/a", "sessions/b", "logs/c", "main.py", "empty/x.log"):
        made(tmp_path / "shop" / name)
    found = look([str(tmp_path / "shop/uploads")], WorkingDirectory=str(tmp_path / "shop")).places
    assert [(path, each.firm) for path, each in found.items()] == [("shop/sessions", False)]


def test_a_counter_changes_the_digest_of_its_folder_and_a_log_does_not(tmp_path, look):
    def digest_with(name, text):
        made(tmp_path / "shop" / name, text)
        return look(WorkingDirectory=str(tmp_path / "shop")).places["shop"].digest

    assert digest_with("counter", "1") != digest_with("counter", "2") == digest_with("shop.log.1.gz", "x")


@pytest.mark.parametrize(
    ("mode", "is_own_group", "places"),
    [
        (0o775, True, ["zones"]),
        (0o755, True, ["zones/a.db", "zones/a.db.jnl"]),
        (0o775, False, ["zones/a.db", "zones/a.db.jnl"]),
    ],
)
def test_a_named_file_comes_with_what_lies_beside_it(tmp_path, look, monkeypatch, mode, is_own_group, places):
    for name in ("a.db", "a.db.jnl", "a.db.lock", "b.db"):
        made(tmp_path / "zones" / name).parent.chmod(mode)
    monkeypatch.setattr(state_folders.State, "accounts", {os.getuid() + 1})
    group = str(os.getgid() + (not is_own_group))
    found = look(ExecStart=command(f"/opt/shop/serve {tmp_path}/zones/a.db"), Group=group).places
    assert list(found) == places and found[places[0]].writable is (places == ["zones"])


def test_the_defaults_of_an_init_script_are_settings():
    assert {"/etc/default/shop", "/etc/sysconfig/shop"} <= application().settings.files.keys()


def test_a_log_that_the_settings_name_is_no_state(tmp_path, look):
    start = command(f"/opt/shop/serve --access-log={tmp_path}/a/requests")
    with made(tmp_path / "a/requests").open("a"):
        assert not look(ExecStart=start).places


def test_only_paths_in_use_with_the_name_of_the_host_are_named(tmp_path, look, monkeypatch):
    monkeypatch.setattr(state_folders.socket, "gethostname", lambda: "alpha.example.org")
    made(tmp_path / "q/old@alpha/x")
    names = ("q/rabbit@alpha/a/b.dets", "q/alphabet/x", "q/new/17.alpha")
    with made(tmp_path / names[0]).open("a"), made(tmp_path / names[1]).open("a"), made(tmp_path / names[2]).open("a"):
        assert look([str(tmp_path / "q")]).with_host_name == [f"{tmp_path}/q/rabbit@alpha"]
        assert not look(name="alpha.service").with_host_name


def test_the_files_of_a_package_are_sorted_out():
    files = "/etc /etc/default /etc/default/pdns /etc/powerdns/pdns.d /etc/logrotate.d/pdns /etc/cron.d/pdns /var/lib"
    files += " /var/lib/misc /var/lib/powerdns /lib/systemd/system/pdns.service /lib/systemd/system/pdns@.service"
    found = packages.sorted_out("pdns", files.split())
    assert (found.settings, found.state) == (["/etc/default/pdns", "/etc/powerdns"], ["/var/lib/powerdns"])
    assert (found.units, found.cron_jobs) == (["pdns.service"], ["/etc/cron.d/pdns"])


def test_a_drop_in_for_another_program_does_not_bring_all_its_settings():
    files = "/etc/apache2 /etc/apache2/conf-available /etc/apache2/conf-available/cal.conf /etc/nginx/snippets/cal"
    files += " /etc/cal-server/conf.d/a /etc/dav/conf.d/a /etc/dav/main"
    assert packages.sorted_out("cal", files.split()).settings == ["/etc/cal-server", "/etc/dav"]


@pytest.mark.needs("nginx", "apt-get")
def test_dpkg_is_asked_once(monkeypatch):
    found = packages.of_unit("/etc/systemd/system/nginx.service", kept := Notes())
    assert "/etc/nginx" in found.settings
    monkeypatch.setattr(subprocess, "run", None)
    assert packages.of_unit("/etc/systemd/system/nginx.service", kept).settings == found.settings


@pytest.mark.needs("rpm", "rpmbuild")
def test_rpm_knows_the_packages_of_one_source(tmp_path, monkeypatch):
    unit = made(tmp_path / "shop.service")
    made(tmp_path / ".rpmmacros", f"%_dbpath {tmp_path}/db\n%_topdir {tmp_path}\n%__os_install_post %nil\n")
    spec = f"""Name: my-shop\nVersion: 1\nRelease: 1\nSummary: s\nLicense: MIT\nBuildArch: noarch\n%description
%package common\nSummary: s\n%description common
%install\nmkdir -p %buildroot/etc/shop %buildroot/var/lib/shop %buildroot{tmp_path}\ntouch %buildroot{unit}
%files\n{unit}\n/var/lib/shop\n%files common\n/etc/shop\n"""
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(packages, "DATABASES", ("/none", f"{tmp_path}/db"))
    subprocess.run(["rpmbuild", "--quiet", "-bb", made(tmp_path / "shop.spec", spec)], check=True)
    subprocess.run(
        ["rpm", f"--dbpath={tmp_path}/db", "-i", "--justdb", "--nodeps", *tmp_path.glob("RPMS/*/*")], check=True
    )
    assert packages.of_unit(str(unit), Notes())[:3] == ("my-shop", ["/etc/shop"], ["/var/lib/shop"])


@pytest.mark.parametrize(
    ("before", "words"),
    [
        ("/opt/shop/serve --check-config -c $FILE", ["/opt/shop/serve", "--check-config", "-c", "/etc/a"]),
        ("/opt/shop/serve migrate -t", None),
        ("/opt/shop/serve -t 30", None),
        ("/bin/mount -t /a", None),
    ],
)
def test_only_a_sure_test_of_the_unit_is_run(before, words):
    test = application(ExecStartPre=command(before), Environment="FILE=/etc/a", User="shop").test
    assert (test and (test.words, test.user)) == (words and (words, "shop"))


@pytest.mark.parametrize(
    ("options", "values", "shown"),
    [
        ("-p${WORD}", ["-pTr0ub4dor"], "'-p${WORD}'"),
        ("$MORE", ["-v", "-xs3cret"], "'$MORE'"),
        ("-kswordfish", ["-kswordfish"], "'-k******'"),
    ],
)
def test_a_test_is_shown_without_the_values_of_its_variables(tmp_path, options, values, shown):
    file = made(tmp_path / "env", "WORD=Tr0ub4dor\nMORE=-v -xs3cret\nAPI_TOKEN=swordfish\n")
    before = command(f"/opt/shop/serve -t {options}")
    test = application(ExecStartPre=before, EnvironmentFiles=f"{file} (ignore_errors=no)").test
    assert (test.words[2:], test.line) == (values, f"/opt/shop/serve -t {shown}")


@pytest.mark.needs("nginx")
def test_the_test_of_a_known_program_gets_the_settings_of_its_unit():
    test = application(ExecStart=command("/usr/sbin/nginx -g daemon off; -c /etc/shop/web.conf")).test
    assert test.line == "/usr/sbin/nginx -t -q -c /etc/shop/web.conf"


@pytest.mark.parametrize(
    "line",
    ["bash -lc cd /opt/a && node server.js", "python3 {}/my app/a.py", "node {}/my app/a.py", "env X=1 npx tsx b.js"],
)
def test_a_guess_about_a_command_line_is_no_obstacle(tmp_path, line):
    made(tmp_path / "my app/a.py")
    assert not list(inspection.obstacles("shop", {"ExecStart": command(f"/usr/bin/env {line.format(tmp_path)}")}))


def result(*written, **contents):
    return Result(settings_since_s=NOW, written=written, contents={f"/{name}": each for name, each in contents.items()})


def test_state_is_the_same_finding_after_a_move_and_has_its_command():
    def finding(**results):
        found = read(cib := cluster(), StatusAnswer.decode(overview(cib, **results)), NOW).verdict.problems
        return next(each for each in found if each.code == "state-left-behind")

    here, there = finding(n1=result("/my data"), n2=result()), finding(n1=result(), n2=result("/my data"))
    assert here.id == there.id and "--source NODE" in there.remedy
    assert "crm protect shop --folder '/my data' --source n1" in here.remedy and f"accept {here.id}" in here.remedy
    assert list(problems(SHOP + "location only shop -inf: n2", n1=result("/my data"))) == ["no-spare-node"]


@pytest.mark.parametrize(("active", "spare", "warns"), [("b b", "b b", 0), ("b a", "a a", 0), ("b b", "a a", 1)])
def test_a_folder_that_may_have_code_counts_only_if_the_nodes_keep_differing(active, spare, warns):
    assert list(problems(n1=result("/srv", srv=active), n2=result(srv=spare))) == ["state-left-behind"] * warns
    assert not problems(n1=result(srv=active), n2=result(srv=spare))


def test_the_work_for_many_open_files_does_not_grow_with_their_number(tmp_path, look, monkeypatch):
    judged, sampled = [], []
    monkeypatch.setattr(state_folders.Scope, "mistakes", lambda scope: judged.extend(scope.roots))
    monkeypatch.setattr(embedded_databases, "MAX_SAMPLED", 5)
    monkeypatch.setattr(embedded_databases, "sample_of", sampled.append)
    names = [*(str(tmp_path / f"a/part-{each}") for each in range(200)), str(tmp_path / "a/rows.db")]
    with ExitStack() as files:
        for name in names:
            files.enter_context(made(Path(name)).open("a"))
        assert list(look().places) == ["a"]
    assert not embedded_databases.presumed(names)
    assert len([each for each in judged if "/part-" in each]) <= 1 and len(sampled) == 5 and names[-1] in sampled


def test_the_command_for_a_place_that_the_application_has_chosen_overrules_no_other_node():
    own = Result(settings_since_s=NOW, written=["/srv/a"], chosen=["/srv/a"])
    found = read(cib := cluster(), StatusAnswer.decode(overview(cib, n1=own, n2=result())), NOW).verdict.problems
    (remedy,) = (each.remedy for each in found if each.code == "state-left-behind")
    assert "crm protect shop --folder /srv/a\n" in remedy


MIRROR = """primitive shop-files ocf:vigil:Folders params paths=/srv/old
clone shop-folders shop-files meta promotable=true
colocation with-files inf: shop shop-folders:Promoted
order after-files Mandatory: shop-folders:promote shop:start
"""


@pytest.mark.parametrize(
    ("more", "has_drbd", "option"), [("", True, ""), ("", False, "--folder"), (MIRROR, True, "--folder")]
)
def test_the_remedy_for_a_written_place_fits_what_the_service_uses_or_can_use(more, has_drbd, option):
    results = {"n1": Result(written=["/srv/a"], has_drbd=True), "n2": Result(has_drbd=has_drbd)}
    cib = cluster(SHOP + more)
    about = overview(cib, **{node: replace(each, settings_since_s=NOW) for node, each in results.items()})
    (found,) = (
        each for each in read(cib, StatusAnswer.decode(about), NOW).verdict.findings if each.code == "state-left-behind"
    )
    assert "crm protect shop" in found.remedy and ("--folder" in found.remedy) is bool(option)


@pytest.mark.parametrize("has_drbd", [True, False])
def test_the_remedy_for_a_place_of_a_compose_project_is_its_own_command(has_drbd):
    spare = Result(settings_since_s=NOW, has_drbd=has_drbd, project_folder="/srv/my shop")
    about = overview(cib := cluster(), n1=replace(spare, written=["/srv/a"]), n2=spare)
    (found,) = (
        each for each in read(cib, StatusAnswer.decode(about), NOW).verdict.findings if each.code == "state-left-behind"
    )
    assert "crm protect --compose '/srv/my shop'\n" in found.remedy


def test_the_rest_of_a_folder_is_no_state_if_a_neighbour_uses_it_and_the_unit_does_not(tmp_path, look, monkeypatch):
    for name in ("metrics/a", "texts/b", "keys/c", "open/d"):
        made(tmp_path / "shop" / name)
    monkeypatch.setattr(state_folders.State, "_declared", lambda _: [(f"{tmp_path}/shop", "it is declared")])
    monkeypatch.setattr(
        state_folders.State, "neighbours", {"x": [f"{tmp_path}/shop/{each}" for each in ("texts", "open")]}
    )
    with (tmp_path / "shop/open/d").open("a"):
        found = look([f"{tmp_path}/shop/metrics"]).places
    assert [path for path, each in found.items() if each.written] == ["shop/keys", "shop/open"]


@pytest.mark.parametrize(("name", "accepted"), [("/srv/a", "by --leave"), ("/srv", "by --leave"), ("/srv/a/b", "")])
def test_a_place_that_is_left_out_by_name_is_accepted(name, accepted):
    cib = cluster(SHOP.replace("group shop ip app", f"group shop ip app meta left-out={name}"))
    about = overview(cib, n1=Result(written=["/srv/a"], settings_since_s=NOW), n2=Result(settings_since_s=NOW))
    findings = read(cib, StatusAnswer.decode(about), NOW).verdict.findings
    assert [each.accepted for each in findings if each.code == "state-left-behind"] == [accepted]
