"""New copies of both databases with the disks and settings of real sites. The servers are real, and there is no lab."""

import shutil
import subprocess
from contextlib import ExitStack, contextmanager
from pathlib import Path

import bare_mariadb
import bare_postgresql
import pytest

pytestmark = [pytest.mark.integration, pytest.mark.extended, pytest.mark.timeout(900)]
MARIADB = pytest.mark.needs("root", "namespaces", "mariadbd", "mariadb-backup")
POSTGRESQL = pytest.mark.needs("root", "namespaces", f"{bare_postgresql.PROGRAMS}/postgres")


@contextmanager
def disk(node, place: Path, size_mb: int = 300):
    """Make a folder of a stopped node a mount point, with the files that it has."""
    server, former = node.server, place.with_name("unmounted")
    server.account.make_folder(place)
    place.rename(former)
    place.mkdir()
    options = f"size={size_mb}m,mode=700,uid={server.account.uid},gid={server.account.gid}"
    subprocess.run(["mount", "-t", "tmpfs", "-o", options, "tmpfs", place], check=True)
    try:
        subprocess.run(["cp", "-aT", former, place], check=True)
        shutil.rmtree(former)
        yield
    finally:
        node.crash()
        subprocess.run(["umount", "--lazy", place], check=True)


def fill(place: Path, left_mb: int) -> Path:
    filler = place / ".vigil-aside/filler"
    filler.parent.mkdir(exist_ok=True)
    shutil.chown(filler.parent, place.owner())
    subprocess.run(["fallocate", "-l", str(shutil.disk_usage(place).free - left_mb * 10**6), filler], check=True)
    return filler


def kept(node) -> list[Path]:
    return [Path(each) for each in node.attributes.get("db-kept", "").split(", ") if each]


def copy_anew(group, node) -> None:
    node.attributes["db-copy-anew"] = "true"
    group.until(lambda: not node.attributes["db-copy-anew"])
    group.whole()


@MARIADB
def test_mariadb_keeps_data_on_their_own_disks_and_waits_for_room():
    with bare_mariadb.group_of() as pair, ExitStack() as mounts:
        n1, n2 = pair
        for place in (n2.data, logs := n2.home / "logs"):
            mounts.enter_context(disk(n2, place))
        n2.shell("echo log_bin = $PWD/logs/bin >> my.cnf")
        pair.begin()
        filler = fill(n2.data, 20)
        n2.sql("CREATE DATABASE by_hand")
        pair.until(lambda: "waits for room" in n2.attributes["db-sight"])
        assert (n2.sql("SHOW DATABASES LIKE 'by_hand'"), kept(n2)) == ("by_hand", [])
        filler.unlink()
        pair.whole()
        data, binary = kept(n2)
        assert (data.parent, binary.parent) == (n2.data / ".vigil-aside", logs)

        fill(n2.data, 30)
        copy_anew(pair, n2)  # Only the superseded data make room.
        assert "because a new copy needs" in n2.log
        (n2.data / ".vigil-aside/filler").unlink()
        pair.switch(n1, n2)
        pair.whole()
        copy_anew(pair, n1)
        assert (data / "by_hand").is_dir() and not (n1.data / ".vigil-aside").exists()


@MARIADB
def test_mariadb_with_encrypted_tables_gets_a_standby_and_a_missing_key_is_named():
    with bare_mariadb.group_of() as pair:
        n1, n2 = pair
        keys = pair.home / "keys"
        keys.write_text(f"1;{'ab' * 32}\n")
        options = f"plugin_load_add=file_key_management file_key_management_filename={keys} innodb_encrypt_tables=ON"
        for node in pair:
            node.shell(f"printf '%s\\n' {options} innodb_encrypt_log=ON encrypt_binlog=ON >> my.cnf")
        pair.begin()
        n2.sql("SELECT 1 INTO OUTFILE 'audit.log'; USE app; SELECT 1 INTO OUTFILE 'export.csv'")
        copy_anew(pair, n2)
        assert (n2.data / "audit.log").exists()
        assert [file.name for each in kept(n2) for file in each.iterdir()] == ["export.csv"]
        encrypted = "SELECT COUNT(*) FROM information_schema.innodb_tablespaces_encryption WHERE name = 'app/t'"
        assert n2.sql(f"{encrypted} AND encryption_scheme") == "1"
        pair.switch(n1, n2)
        pair.whole()
        keys.unlink()
        n1.attributes["db-copy-anew"] = "true"
        pair.until(lambda: "copying has failed" in n1.log)
        assert "file_key_management" in n1.log.partition("copying has failed")[2].splitlines()[0]


@POSTGRESQL
@pytest.mark.parametrize("wal", ["data/pg_wal", "wal"])
def test_postgresql_keeps_data_inside_mount_points_and_no_tool_takes_them_along_or_away(wal):
    with bare_postgresql.group_of() as pair, ExitStack() as mounts:
        n1, n2 = pair
        for place in (n2.data, n2.home / wal):
            mounts.enter_context(disk(n2, place))
        if wal == "wal":
            n2.shell("ln -s $PWD/wal data/pg_wal")
        pair.begin()
        n2.stop()
        n2.by_hand("CREATE TABLE mine AS SELECT 'written by hand'", "CHECKPOINT")
        filler = fill(n2.data, 20)
        n2.start()
        pair.until(lambda: "waits for room" in n2.attributes.get("db-sight", ""))
        assert kept(n2) == [] and (n2.data / "base").exists()
        filler.unlink()
        pair.whole()
        data, former_wal = kept(n2)
        assert (data.parents[1], former_wal.parents[1]) == (n2.data, n2.home / wal)
        assert (data / "pg_wal").resolve() == former_wal
        assert (n2.data / "pg_wal").resolve() == n2.home / wal

        for old, new in ((n1, n2), (n2, n1)):
            pair.crash_ahead(old)
            new.promote()
            old.start()
            pair.whole()
        assert "vigil: rewind from n2" in n1.log and "vigil: rewind" not in n2.log
        assert n2.kept("written by hand") and not list(n1.data.glob(".vigil-aside/*aside*"))


@POSTGRESQL
def test_postgresql_gives_way_when_the_disk_of_a_tablespace_is_full():
    with bare_postgresql.group_of(server_timeout="5s") as pair, ExitStack() as mounts:
        n1, n2 = pair
        mounts.enter_context(disk(n1, space := n1.home / "space", 20))
        pair.begin()
        # Both servers are on one machine. So the standby gets no tablespace, and the primary only its link.
        n1.shell("ln -s $PWD/space data/pg_tblspc/99999")
        filler = fill(space, 0)
        pair.until(lambda: n1.condition == "failed")
        assert n1.attributes["db-disks"] == f"{space}: No space left on device"
        pair.switch(n1, n2)
        pair.until(lambda: n1.condition == "full")
        filler.unlink()
        pair.whole()
