"""ocf:vigil:PostgreSQL with real servers: Debian's in its layout, and the newest one.

The judge is the list of rows that were acknowledged. Each test begins and ends with a primary and an entitled standby.
"""

import re
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from conftest import LabCluster, make_labs
from lxml import etree

from agents.common.ipc.errors import ApiError
from crm.admin.verbs.replicas import replication
from crm.admin.verbs.resources import state_in
from crm.shell.lab import cluster
from crm.shell.lab.layout import SUBNET, LabError

NEWEST = "/opt/postgresql-newest/bin"
PAGE = Path(__file__).resolve().parents[3] / "docs/agents/postgresql.md"
PASSWORD = "s3cr:et x"
LOG = "/var/log/postgresql/vigil-db.log"
LIMIT_S = 180
PATIENCE = "server_timeout=60s standby_timeout=12s"

pytestmark = [
    pytest.mark.integration,
    pytest.mark.timeout(600),
    pytest.mark.needs("root", "namespaces", "pg_ctlcluster"),
]


class Pair(LabCluster):
    programs = "/usr/lib/postgresql/15/bin"
    data = "/var/lib/postgresql/15/main"
    rows = 0

    def run(self, node: str, script: str) -> subprocess.CompletedProcess[str]:
        return cluster.run(self.lab, node, ["sh", "-ec", script], text=True, capture_output=True, cwd="/")

    def on(self, node: str, script: str) -> str:
        ran = self.run(node, script)
        assert ran.returncode == 0, f"{node}: {script}: {ran.stdout}{ran.stderr}"
        return ran.stdout.strip()

    def last_words(self, *, asked: bool = True) -> list[tuple[str, str]]:
        found = super().last_words(asked=asked)
        for node in self.lab.nodes if asked else ():
            with suppress(LabError):
                found.append((f"PostgreSQL on {node}", self.run(node, f"tail -n 60 {LOG}").stdout))
        return found

    def tool(self, words: str) -> str:
        return f"setpriv --reuid postgres --regid postgres --init-groups {self.programs}/{words}"

    def psql(self, *statements: str) -> str:
        return self.tool("psql -XqtA -h /var/run/postgresql " + " ".join(f"-c {shlex.quote(s)}" for s in statements))

    def create(self, node: str, *statements: str, options: str = "") -> None:
        self.on(node, f"rm -rf {self.data}; install -d -o postgres {self.data}")
        self.on(node, self.tool(f"initdb -N -A peer --auth-host=reject --wal-segsize=1 {options} {self.data}"))
        for each in statements:
            self.on(node, f"echo {shlex.quote(each)} | " + self.tool(f"postgres --single -F -D {self.data} postgres"))
        # A lab's power cut keeps the page cache, so syncing would only take time.
        self.on(node, f"echo 'fsync = off' >> {self.data}/postgresql.auto.conf")

    def begin(self, parameters: str) -> None:
        text = re.findall(r"(?s)```crm\n(.*?)```", PAGE.read_text())[0].replace("192.0.2.", f"{SUBNET}.")
        self.configure(
            f"primitive power stonith:fence_vigil_lab params ip={self.lab.power_address} "
            f'ipport={self.lab.power_port()} pcmk_host_list="n1 n2"\nproperty fencing-enabled=true stonith-action=off\n'
            + text.replace(Pair.data, self.data).replace("SECRET", f'"{PASSWORD}" {PATIENCE} {parameters}')
        )

    def standbys(self, node: str) -> list[replication.Standby]:
        try:
            with cluster.api(self.lab, node) as client:
                return replication.read(state_in(etree.fromstring(client.call("cib.query")["xml"])))
        except ApiError:
            return []

    def attribute(self, node: str, name: str = "replication-db") -> str:
        with cluster.api(self.lab, node) as client:
            return str(client.call("attribute.query", node=node, name=name)["values"].get(node, {}).get(name, ""))

    def becomes(self, node: str, *conditions: str) -> None:
        self.wait(lambda: self.attribute(node) in conditions, f"{node} is not {conditions}", LIMIT_S)

    def until(self, node: str, script: str) -> None:
        self.on(node, f"timeout {LIMIT_S} sh -c {shlex.quote(f'until {script}; do sleep 0.5; done')}")

    def serves(self, node: str) -> None:
        self.until(node, f"ip -o address | grep -q {SUBNET}.101/")

    def write(self, node: str) -> None:
        self.on(node, f"timeout {LIMIT_S} " + self.psql(f"INSERT INTO t VALUES ({self.rows + 1})"))
        self.rows += 1

    def healed(self) -> tuple[str, str]:
        """Wait for a primary and an entitled standby, and return them. Both must have exactly the acknowledged rows."""
        found: list[replication.Standby] = []

        def is_whole() -> bool:
            if all(self.attribute(node) == "entitled" for node in self.lab.nodes):
                self.wait_idle("n1")
                found.extend(each for each in self.standbys("n1") if each.primary and each.progress.is_safe)
            return bool(found)

        self.wait(is_whole, "there is no entitled standby", LIMIT_S)
        primary, standby = found[0].primary, found[0].node
        self.write(primary)
        self.until(standby, self.psql(f"SELECT n FROM t WHERE n = {self.rows}") + " | grep -q .")
        for node in (primary, standby):
            rows = self.on(node, self.psql("SELECT n FROM t ORDER BY n")).split()
            assert rows == [str(number) for number in range(self.rows + 1)]
        return primary, standby

    def set_aside(self, node: str) -> list[str]:
        return self.run(node, f"ls -d {self.data}.aside-*").stdout.split()

    def boot(self, *nodes: str) -> None:
        for node in nodes:
            self.ask("power-on", node=node)
        self.wait_formed()

    @contextmanager
    def stopped(self) -> Iterator[None]:
        self.crm("n1", "--force", "resource", "stop", "dbs")
        for node in self.lab.nodes:
            self.becomes(node, "")
        self.wait_idle("n1")
        yield
        self.crm("n1", "--force", "resource", "start", "dbs")

    def freeze_sender(self, primary: str) -> str:
        """Return a script after which the standby gets nothing more."""
        return f"kill -STOP {self.on(primary, self.psql('SELECT pid FROM pg_stat_replication'))}"

    def crash_with_a_row_of_its_own(self, primary: str) -> None:
        """The keeper is frozen first, so it cannot drop the standby, however long this takes."""
        keeper = f"kill -STOP {self.keeper(primary)}"
        row = self.psql("SET synchronous_commit = local", "INSERT INTO t VALUES (-1)")
        self.on(primary, f"{keeper}; {self.freeze_sender(primary)}; {row}; : > {LOG}")
        self.ask("crash", node=primary)

    def rests(self, node: str) -> None:
        """Wait until a keeper leaves its server alone for longer than between two rounds."""
        idle = "SELECT 1 FROM pg_stat_activity WHERE application_name = 'vigil keeper' AND state = 'idle'"
        armed = f"ls -l /proc/{self.keeper(node)}/fd | grep -q pidfd"
        self.until(node, f"{armed} && " + self.psql(f"{idle} AND now() - state_change > '1.8s'") + " | grep -q 1")

    def keeper(self, node: str) -> str:
        return self.on(node, "ps -ewwo pid,ppid,args | awk '/postgresql[.]keeper/ { print $1; exit }'")


TABLE = "CREATE TABLE t AS SELECT 0 AS n"


@pytest.fixture(scope="module")
def debian() -> Iterator[Pair]:
    with make_labs() as make:
        pair = make("pg", kind=Pair)
        assert isinstance(pair, Pair)
        pair.create("n1", TABLE)
        pair.create("n2")
        pair.begin("max_slot_mb=8")
        pair.healed()
        [unused] = pair.set_aside("n2")
        pair.on("n2", f"test -f {unused}/global/pg_control; rm -r {unused}")
        yield pair


def test_a_switchover_needs_no_repair_and_shows_no_password(debian: Pair) -> None:
    primary, standby = debian.healed()
    debian.on(primary, f": > {LOG}")
    debian.crm(primary, "resource", "switchover", "dbs")
    assert debian.healed() == (standby, primary)
    assert not re.search("vigil: (rewind|copy)", debian.on(primary, f"cat {LOG}"))
    assert debian.on(primary, debian.psql("SELECT count(*) FROM pg_replication_slots")) == "0"
    server = f"/proc/$(head -1 {debian.data}/postmaster.pid)/environ"
    for node in (primary, standby):
        files = f"{LOG} {debian.data}/*.conf /etc/postgresql/15/main/*.conf {server}"
        assert PASSWORD[:4] not in debian.on(node, f"ps -eww -o args; runuser -u postgres -- cat {files}")


@pytest.mark.extended
def test_the_commands_name_a_long_write_a_wrong_role_and_a_wrong_setting(debian: Pair) -> None:
    primary, standby = debian.healed()
    debian.until(primary, "crm database status | grep -qE 'replication is (not )?encrypted'")
    assert "is no node" in debian.run(primary, "crm resource param db set never_promoted n1,n2").stderr

    write = debian.psql("BEGIN", "INSERT INTO t VALUES (-1)", "SELECT pg_sleep(600)")
    debian.on(primary, f"setsid {write} > /dev/null 2>&1 < /dev/null &")
    debian.until(standby, "crm --preview resource switchover db 2>&1 | grep -q 'has had a write open'")
    refused = debian.run(standby, "crm resource switchover db")
    assert refused.returncode and "a transaction of postgres" in refused.stderr
    debian.on(standby, "crm --force resource switchover db")
    assert debian.healed() == (standby, primary)

    debian.on(primary, "crm database set db max_connections=60 shared_preload_libraries=typo; crm database restart db")
    primary, standby = debian.healed()
    assert debian.on(standby, debian.psql("SHOW max_connections")) == "60"
    assert "does not accept the name or the value of shared_preload" in debian.on(primary, "crm database status")
    debian.on(primary, "crm --wait database reset db shared_preload_libraries")


def test_a_crashed_primary_is_rewound(debian: Pair) -> None:
    primary, standby = debian.healed()
    debian.on(primary, f"test -f {debian.data}/standby.signal")
    debian.crash_with_a_row_of_its_own(primary)
    debian.serves(standby)
    debian.write(standby)
    debian.boot(primary)
    assert debian.healed() == (standby, primary)
    assert set(re.findall("vigil: (rewind|copy) from", debian.on(primary, f"cat {LOG}"))) == {"rewind"}
    debian.until(standby, "crm database status | grep -q 'standby  *[0-9]'")
    assert "differs" not in debian.on(standby, "crm database status")


def test_a_keeper_learns_of_a_maintenance_window(debian: Pair) -> None:
    _, standby = debian.healed()
    answers = []
    for words in (("on", "--for", "1h"), ("off",)):
        debian.crm(standby, "--wait", "maintenance", *words)
        with cluster.api(debian.lab, standby) as client:
            answers.append(client.call("maintenance.holds", resource="db")["holds"])
    assert answers == [True, False]


def test_a_dropped_standby_is_promoted_only_by_a_take_over_which_keeps_the_other_data(debian: Pair) -> None:
    primary, standby = debian.healed()
    old = debian.on(primary, "crm_attribute -n db-copies -Gq")
    debian.on(primary, f"{debian.freeze_sender(primary)}; {debian.psql('INSERT INTO t VALUES (-2)')}")
    assert [each.progress for each in debian.standbys(standby)] == ["behind"]
    debian.until(standby, f"grep -q 'standbys= ' {debian.data}.vigil/notes.json")
    debian.ask("crash", node=primary)
    debian.run(standby, f"crm --force --accept replica-behind resource move dbs {standby} --promoted")
    debian.until(standby, f"crm why dbs | grep -q 'only the data of {primary} may be promoted'")
    # Even the record from before the drop does not help, as after a restored backup.
    debian.on(standby, f"crm_attribute -n db-copies -v '{old}'")
    refused = debian.run(standby, "crm_resource --force-promote --force -r db")
    assert f"{standby} is not promoted" in refused.stdout + refused.stderr
    assert debian.on(standby, debian.psql("SELECT pg_is_in_recovery()")) == "t"

    debian.crm(standby, "--force", "resource", "clear", "dbs")
    debian.on(standby, f"crm_attribute --node {standby} --lifetime reboot --name db-take-over --update true")
    debian.serves(standby)
    debian.boot(primary)
    assert debian.healed() == (standby, primary)
    assert not debian.attribute(standby, "db-take-over")
    [kept] = debian.set_aside(primary)
    debian.on(primary, f"test -f {kept}/global/pg_control; rm -r {kept}")


def test_another_database_is_refused_and_an_emptied_folder_is_filled(debian: Pair) -> None:
    primary, standby = debian.healed()
    with debian.stopped():
        debian.create(primary, "CREATE TABLE precious ()")
        before = debian.on(primary, f"ls -lR --full-time {debian.data}")
    debian.serves(standby)
    debian.wait_idle(standby)
    assert "has another database" in debian.crm(standby, "status", check=False).stdout
    assert debian.on(primary, f"ls -lR --full-time {debian.data}") == before
    debian.on(primary, f"rm -r {debian.data}")
    debian.crm(standby, "resource", "cleanup", "dbs")
    assert debian.healed() == (standby, primary)


def test_restored_data_of_the_primary_are_not_promoted(debian: Pair) -> None:
    primary, standby = debian.healed()
    debian.on(primary, debian.tool(f"pg_basebackup -N -c fast -D {debian.data}.old"))
    debian.write(primary)
    lsn = debian.on(primary, debian.psql("SELECT pg_current_wal_flush_lsn() - '0/0'"))
    floor = rf"""$(sed 's/.*"floor":.[0-9]*,\([0-9]*\).*/\1/' {debian.data}.vigil/notes.json)"""
    debian.until(primary, f"test {floor} -ge {lsn}")
    with debian.stopped():
        debian.on(primary, f"rm -r {debian.data}; mv {debian.data}.old {debian.data}")
    assert debian.healed() == (standby, primary)


def test_an_absent_standby_keeps_little_wal_and_survives_a_power_cut_during_its_copy(debian: Pair) -> None:
    primary, standby = debian.healed()
    debian.crm(primary, "--force", "node", "standby", standby)
    debian.becomes(standby, "")
    debian.on(primary, debian.psql(*["SELECT pg_switch_wal()", "CHECKPOINT"] * 20))
    kept = "SELECT count(*) FROM pg_ls_waldir() WHERE name < pg_walfile_name(pg_current_wal_lsn()) AND size > 9999"
    assert int(debian.on(primary, debian.psql(kept))) <= 10
    # A copy begins with a checkpoint, so it cannot end while the checkpointer is frozen. Outside of a
    # maintenance, the keeper would wake it.
    debian.crm(primary, "--force", "--wait", "node", "maintenance", primary)
    checkpointer = debian.on(
        primary, debian.psql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
    )
    debian.on(primary, f"kill -STOP {checkpointer}")
    debian.crm(primary, "node", "online", standby)
    debian.until(standby, "ps -C pg_basebackup")
    debian.becomes(standby, "copying")
    assert [each.text for each in debian.standbys(standby)] == ["copies the database from the primary"]
    assert debian.set_aside(standby)
    debian.ask("crash", node=standby)
    debian.on(primary, f"kill -CONT {checkpointer}")
    debian.crm(primary, "node", "ready", primary)
    debian.until(primary, f"crm_mon -1 | grep -q 'OFFLINE: . {standby}'")
    debian.boot(standby)
    assert debian.healed() == (primary, standby)
    debian.until(standby, f"! ls -d {debian.data}.aside-*")


def test_a_killed_keeper_is_replaced_while_the_server_runs_on(debian: Pair) -> None:
    primary, standby = debian.healed()
    server = debian.on(primary, f"head -1 {debian.data}/postmaster.pid")
    keeper = debian.keeper(primary)
    debian.on(primary, f"kill -KILL {keeper}")
    debian.wait(lambda: debian.keeper(primary) not in ("", keeper), "no new keeper", LIMIT_S)
    assert debian.healed() == (primary, standby)
    assert debian.on(primary, f"head -1 {debian.data}/postmaster.pid") == server


@pytest.mark.extended
def test_resting_keepers_follow_the_cluster_and_notice_a_hung_postmaster(debian: Pair) -> None:
    primary, standby = debian.healed()
    debian.rests(primary)
    debian.rests(standby)
    keeper = debian.keeper(standby)
    debian.on(standby, f"kill -KILL {keeper}")
    debian.wait(lambda: debian.keeper(standby) not in ("", keeper), "no new keeper", LIMIT_S)
    debian.rests(standby)
    debian.rests(primary)
    debian.on(primary, f"kill -STOP $(head -1 {debian.data}/postmaster.pid)")
    debian.serves(standby)
    assert debian.healed() == (standby, primary)
    debian.crm(primary, "resource", "cleanup", "dbs")


@pytest.mark.needs(f"{NEWEST}/postgres")
def test_the_newest_version_in_strict_mode_with_a_tablespace() -> None:
    with make_labs() as make:
        pair = make("pgnew", kind=Pair)
        assert isinstance(pair, Pair)
        pair.programs, pair.data = NEWEST, "/srv/db"
        for node in pair.lab.nodes:
            pair.on(node, "install -d -o postgres -m 700 /srv/space")
        pair.create("n1", "CREATE TABLESPACE s LOCATION '/srv/space'", TABLE, "ALTER TABLE t SET TABLESPACE s")
        pair.begin(f"bindir={NEWEST} replication=strict")
        assert pair.healed() == ("n1", "n2")
        pair.crash_with_a_row_of_its_own("n1")
        pair.becomes("n2", "blocked")
        pair.serves("n2")
        assert "writes-suspended" in pair.crm("n2", "status", check=False).stdout
        pair.on("n2", f"({pair.psql('CREATE TABLE waits ()')} && touch /run/acknowledged) >/dev/null 2>&1 &")
        pair.until("n2", pair.psql("SELECT wait_event FROM pg_stat_activity") + " | grep -q SyncRep")
        pair.on("n2", "test ! -e /run/acknowledged")
        pair.boot("n1")
        assert pair.healed() == ("n2", "n1")
        pair.until("n2", "test -e /run/acknowledged")
        assert set(re.findall("vigil: (rewind|copy) from", pair.on("n1", f"cat {LOG}"))) == {"rewind"}
