"""Settings are compared between real folders, and tested by real programs."""

import gzip
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest
from test_condition_findings import NOW, SHOP, cluster, given_to, overview, problems

from agents.checks import config_test, generated_files, node_comparison, notes
from agents.checks.check import Check, Result, Topic, stamps
from agents.checks.notes import Notes
from agents.checks.problem import HostProblem, Unmet
from agents.checks.settings import Settings
from crm.api.status_answer import StatusAnswer
from crm.health.alerts.selection import picture_of
from crm.health.checks.check_schedule import CheckSchedule
from crm.health.checks.member_results import MemberResults, rows_of
from crm.health.checks.required_checks import checks_of
from crm.health.finding import Identity
from crm.health.status.read import read

USER = str(os.getuid())


class Site:
    """Two nodes, whose files take turns in one folder."""

    def __init__(self, folder, n1, n2):
        self.folder, self.files, self.notes = folder / "etc", {"n1": n1, "n2": n2}, {"n1": Notes(), "n2": Notes()}
        self.results()

    def result(self, node, now_s=NOW):
        shutil.rmtree(self.folder, ignore_errors=True)
        for name, text in self.files[node].items():
            (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / name).write_text(text)
        marks, since_s = Settings().add([str(self.folder)]).marks(self.notes[node], now_s)
        return Result(settings=marks, settings_since_s=since_s)

    def results(self):
        return {node: self.result(node) for node in self.files}

    def findings(self):
        found = read(cib := cluster(), StatusAnswer.decode(overview(cib, **self.results())), NOW).verdict.findings
        return {Path(each.item).name: each.severity for each in found if each.code == "nodes-differ"}


@pytest.mark.parametrize("change", [{"a.conf": "x=2"}, {"a.conf": "x=1", "conf.d/new": ""}, {}])
def test_a_change_on_one_node_warns_until_the_other_has_it(tmp_path, change):
    site = Site(tmp_path, {"a.conf": "x=1"}, {"a.conf": "x=1"})
    site.files["n2"] = change
    assert list(site.findings().values()) == ["warning"]
    site.files["n1"] = change
    assert not site.findings()


def test_a_file_that_has_always_differed_warns_only_of_a_new_difference(tmp_path):
    site = Site(tmp_path, {"env": "NAME=n1\nPASSWORD=old\n"}, {"env": "NAME=n2\nPASSWORD=old\n"})
    assert site.findings() == {"env": "notice"}
    site.files["n1"]["env"] = "NAME=n1\nPASSWORD=hunter2\n"
    assert site.findings() == {"env": "warning"}
    sent = json.dumps(overview(cluster(), **(results := site.results())))
    assert not any(word in sent for word in ("hunter2", *results["n1"].settings[f"{site.folder}/env"].split()))
    site.files["n2"]["env"] = "NAME=n2\nPASSWORD=hunter2\n"
    assert site.findings() == {"env": "notice"}


@pytest.mark.parametrize("seed", range(5))
def test_the_same_edits_on_both_nodes_never_warn(tmp_path, seed):
    chance, lines = random.Random(seed), []
    site = Site(tmp_path, {"a": "n1"}, {"a": "n2"})
    for _ in range(4):
        lines = [each for each in lines if chance.random() < 0.7]
        lines.append(
            "".join(chance.choices(["include ", "/", "*", "[", '"', "#", "\\", "ü", "x", " ", "="], k=3)) + "q"
        )
        site.files = {node: {"a": "\n".join((node, *lines))} for node in site.files}
        assert site.findings() == {"a": "notice"}


def test_another_order_of_the_same_lines_is_a_difference(tmp_path):
    site = Site(tmp_path, {"acl": "allow\ndeny\n"}, {"acl": "allow\ndeny\n"})
    site.files["n2"]["acl"] = "deny\nallow\n"
    assert site.findings() == {"acl": "warning"}


def test_backups_disabled_sites_and_compiled_tables_are_no_difference(tmp_path):
    site = Site(tmp_path, {"a": ""}, {"a": ""})
    site.files["n1"] |= dict.fromkeys(("a~", "a.bak", ".a.swp", "a.dpkg-old", "a.rpmnew", "sites-available/b"), "x")
    site.files["n1"] |= dict.fromkeys(("d.before-vigil.20270103.174509/a", "d.from-vigil.1f/a"), "x")
    for node in site.files:
        site.files[node] |= {"virtual": "a b", "virtual.db": f"\0{node}"}
    assert not site.findings()


def test_a_node_that_came_later_has_no_differences_from_the_set_up(tmp_path):
    site = Site(tmp_path, {"a": "tuned"}, {"a": "default"})
    site.notes["n2"] = Notes()
    site.result("n2", NOW + 2 * node_comparison.SET_UP_S)
    assert site.findings() == {"a": "warning"}


def test_a_member_of_an_earlier_release_lacks_no_setting(tmp_path):
    assert not problems(n1=Site(tmp_path, {"a": "1"}, {}).result("n1"), n2=Result())


def test_includes_and_links_are_followed_and_pipes_are_not_read(tmp_path):
    for name in ("etc", "more"):
        (tmp_path / name).mkdir()
    (tmp_path / "etc/main").write_text(f"\ufeffinclude {tmp_path}/more/*.conf;\r\n# include {tmp_path}/off\n")
    for name in ("more/a.conf", "more/b.txt", "off", "target"):
        (tmp_path / name).write_text("include ../etc/main")
    (tmp_path / "etc/link").symlink_to(tmp_path / "target")
    (tmp_path / "etc/loop").symlink_to(tmp_path / "etc")
    os.mkfifo(tmp_path / "etc/pipe")
    found = Settings().add([str(tmp_path / "etc")])
    assert {Path(path).name for path, (_, total) in found.files.items() if total} == {"main", "a.conf", "link"}
    before = stamps(*found.watched)
    assert str(tmp_path / "more") in before and node_comparison.is_listed(f"{tmp_path}/more/new.conf", found.listed)


def test_notes_outlast_the_process_but_not_the_resource(tmp_path):
    check = Check(Topic.UNIT, "app", {"unit": "a/b.service", "notes": str(tmp_path / "checks")})
    assert Notes.of(check).put("x", [1])
    notes.keep(tmp_path / "checks", [Check(Topic.UNIT, "renamed", check.given)])
    assert Notes.of(check).get("x") == [1]
    notes.keep(tmp_path / "checks", [])
    assert Notes.of(check).get("x") is None
    assert Settings().marks(Notes(tmp_path / "no/such/folder"), NOW)[1] == 0


def tried(tmp_path, kept, script, later=None, **given):
    settings = Settings().add([str(tmp_path / "a.conf")])
    test = config_test.Test(("sh", "-c", f"echo >> runs; {script}"), USER, folder=str(tmp_path), shown="shop -t")
    return config_test.judged(Check(Topic.UNIT, "app", given), kept, settings, test, later).obstacles


def test_a_test_runs_when_the_settings_change_and_its_output_stays_on_the_node(tmp_path):
    kept, file = Notes(), tmp_path / "a.conf"
    script = f"! grep -Hn wrong {file} >&2"
    file.write_text("right")
    assert not tried(tmp_path, kept, script) and not tried(tmp_path, kept, script)
    assert (tmp_path / "runs").read_text() == "\n"
    file.write_text("right\nwrong=hunter2")
    (found,) = tried(tmp_path, kept, script)
    assert found.cause == f"its settings fail the test `shop -t` at {file}:2" and "hunter2" not in str(found)
    assert list(problems(n2=Result([found]))) == ["spare-unable"]


@pytest.mark.parametrize(
    ("said", "on_spare"),
    [("bind() failed (99: Cannot assign requested address)", 0), ("no /run/none/x", 0), ("no /etc/none.pem", 1)],
)
def test_a_spare_need_not_have_what_comes_with_the_service(tmp_path, said, on_spare):
    script = f"echo '{said}' >&2; false"
    assert len(tried(tmp_path, Notes(), script, lambda path: path.startswith("/run/"))) == on_spare
    assert len(tried(tmp_path, Notes(), script)) == 1


def test_only_the_active_node_tests_settings_that_are_on_a_volume(tmp_path):
    folders = [str(tmp_path)]
    assert not tried(tmp_path, Notes(), "false", lambda path: True, provided=folders)
    assert tried(tmp_path, Notes(), "false", provided=folders)
    assert tried(tmp_path, Notes(), "false", lambda path: True, provided=folders, mirrored=folders)


def test_the_test_of_a_group_runs_once():
    text = SHOP.replace("ip app", "ip app last meta settings-test=true") + "primitive last systemd:last"
    assert [given_to(text, Topic.UNIT, each).get("test") for each in ("app", "last")] == [None, "true"]


def of_database(wizard, **parameters):
    given = {"wizard": wizard, "by_name": False, "parameters": parameters}
    order = json.dumps([{"kind": "database", "subject": "db", "given": given}])
    said = subprocess.check_output([sys.executable, "-m", "agents.checks"], input=order, text=True)
    return [each.code for each in map(HostProblem.of, json.loads(said)["result"]["obstacles"])]


@pytest.fixture
def open_folder():
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        yield Path(name)


@pytest.mark.needs("root", "mariadbd", "mariadb-backup")
@pytest.mark.parametrize(
    ("line", "fails"), [("max_connections=9", 0), ("innodb_redo_log_capacity=1G", 1), ("server_audit_logging=on", 0)]
)
def test_mariadb_judges_its_options_with_its_installed_plugins(open_folder, line, fails):
    (open_folder / "mysql").mkdir()
    (open_folder / "mysql/plugin.MAD").write_bytes(b"\0\x0cSERVER_AUDIT\x0fserver_audit.so\0")
    (open_folder / "my.cnf").write_text(f"[mysqld]\n{line}\n")
    found = of_database("mariadb", config=str(open_folder / "my.cnf"), datadir=str(open_folder))
    assert found == [Unmet.TEST_FAILED] * fails


@pytest.mark.needs("root", "redis-server")
@pytest.mark.parametrize(("line", "fails"), [("maxmemory 1gb", 0), ("maxmemory-polcy noeviction", 1)])
def test_redis_judges_its_settings_without_a_start(open_folder, line, fails):
    (open_folder / "redis.conf").write_text(f"port 0\n{line}\n")
    assert of_database("redis", config=str(open_folder / "redis.conf")) == [Unmet.TEST_FAILED] * fails


def test_a_mirror_for_another_service_hides_a_difference_without_counting_as_its_repair():
    rounds, board = CheckSchedule(), MemberResults()
    cib = cluster(f"{SHOP}primitive files ocf:vigil:Folders params paths=/srv/other\n")
    for node in ("n1", "n2"):
        rounds.use(checks_of(cluster(), node), 300_000, 0)
        rounds.on_result(rounds.entries[Topic.UNIT, "app"], Result(settings={"/etc/a": node}, settings_since_s=0), 0)
        rounds.use(checks_of(cib, node), 300_000, 0)
        board.post(node, rows_of(rounds, 0), 0)
    told = Identity("nodes-differ", "app", "", "nodes-differ", "/etc/a")
    picture = picture_of(cib, StatusAnswer.decode({**overview(cib), "conditions": board.described(0)}), NOW, [told])
    assert told not in [each.identity for each in (*picture.problems, *picture.fates)]


@pytest.mark.parametrize(
    ("generated", "mark", "severities"),
    [(["n1", "n2"], "2", []), (["n1"], "2", ["notice"]), (["n1", "n2"], "2 3 f", ["warning"])],
)
def test_a_file_that_a_package_has_generated_on_each_node_is_no_notice(generated, mark, severities):
    results = {
        node: Result(settings={"/etc/a": own}, settings_since_s=NOW, generated=["/etc/a"] * (node in generated))
        for node, own in (("n1", "1"), ("n2", mark))
    }
    found = read(cib := cluster(), StatusAnswer.decode(overview(cib, **results)), NOW).verdict.findings
    assert [each.severity for each in found if each.code == "nodes-differ"] == severities


@pytest.mark.parametrize(
    ("name", "lines", "has_order"),
    [
        ("main.cf", ["a = 1", "b = $a, x", "c =", "d =\n  first\n  second", "# e = 5"], False),
        ("rules", ["a = 1", "a = 2", "b = 3"], True),
        ("rules", ["allow = x", "deny = all", "b = 3"], True),
        ("sections", ["[one]", "a = 1", "b = 2"], True),
        ("shell", ["a=1", "b=$a", "c = 1"], True),
        ("main.conf", ["a = 1", "include_dir = conf.d", "b = 2"], True),
        ("settings.py", ["a = 1", "b = a"], True),
    ],
)
def test_the_order_of_lines_counts_unless_all_are_assignments_to_other_names(tmp_path, name, lines, has_order):
    def result(text):
        (path := tmp_path / name).write_text(text, "utf-8")
        found = Settings().add([str(path)])
        return Result(settings=found.marks(Notes(), NOW)[0], settings_since_s=NOW, unordered=found.unordered)

    def differs(one, other):
        found = read(
            cib := cluster(), StatusAnswer.decode(overview(cib, n1=result(one), n2=result(other))), NOW
        ).verdict.findings
        return any(each.code == "nodes-differ" for each in found)

    first = "\n".join(lines)
    for seed in range(5):
        if (mixed := random.Random(seed).sample(lines, len(lines))) != lines:
            assert differs(first, "\ufeff" + " \r\n".join(mixed)) is has_order
    assert differs(first, first.replace("1", "7").replace("x", "y"))
    assert differs("d =\n  first\n  second\ne = 1", "d =\n  second\n  first\ne = 1")


def test_the_log_and_the_scripts_of_dpkg_tell_the_generated_files(tmp_path):
    etc, info, log = (tmp_path / each for each in ("etc", "var/lib/dpkg/info", "var/log"))
    for each in (etc, info, log):
        each.mkdir(parents=True)
    configured_s = time.mktime((2020, 5, 4, 3, 2, 10, 0, 0, -1))
    ages_s = {"secret": 1.5, "edited.conf": 60, "own.pem": 60, "renewed.pem": 60, "shipped.pem": -999}
    for name, age_s in ages_s.items():
        (etc / name).write_text("-----BEGIN KEY" if name.endswith(".pem") else name)
        os.utime(etc / name, (0, configured_s + age_s))
    lines = "2020-05-04 03:02:10 configure shop:all 1 <none>\n2020-05-04 03:02:11 status installed shop:all 1\n"
    (log / "dpkg.log.2.gz").write_bytes(gzip.compress(lines.encode()))
    (log / "dpkg.log.3.gz").write_bytes(b"damaged")
    (info / "shop.postrm").write_text(f"rm -f {etc}/renewed.pem '{etc}/edited.conf' {etc}/shipped.pem")
    (info / "shop.list").write_text(f"{etc}/shipped.pem\n")
    remembered = Notes()

    def found():
        return [Path(each).name for each in generated_files.among(Settings().add([str(etc)]), remembered, tmp_path)]

    assert found() == ["renewed.pem", "secret"]
    (log / "dpkg.log.2.gz").unlink()
    (etc / "renewed.pem").write_text("-----BEGIN KEY of a person")
    assert found() == ["secret"]
