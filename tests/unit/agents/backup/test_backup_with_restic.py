"""Backups of folders with the restic in PATH, into a folder, over SFTP and to an S3 server on loopback."""

import contextlib
import os
import shutil
import socket
import subprocess
import sys
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from agents.backup import comparison, fetching, layout, readers, saving, scratch
from agents.backup.kinds.table import data_of
from agents.backup.layout import Kind, Reason, Subject
from agents.backup.repository import Repository
from agents.backup.restic import Absent, Restic
from agents.common.process.waiting import wait_until
from agents.runner.host import StepError

pytestmark = pytest.mark.needs("root", "restic", "rsync")

PASSWORD = "MarkerOfThePassword"
WRITER = """
import mmap, os, sqlite3, sys
os.chdir(sys.argv[1])
database = sqlite3.connect("index.db", isolation_level=None)
database.executescript(f"pragma journal_mode = {sys.argv[2]}; pragma synchronous = off; create table t (n integer)")
with open("mapped", "w+b") as file:
    file.truncate(4096)
    mapped = mmap.mmap(file.fileno(), 4096)
print(flush=True)
for n in range(1, 10**9):
    os.makedirs(f"pages/{n // 50}", exist_ok=True)
    with open(f"pages/{n // 50}/{n}", "w") as file:
        file.write(str(n))
    database.execute("insert into t values (?)", (n,))
    mapped[:8] = n.to_bytes(8)
    __import__("time").sleep(0.002)
"""


@dataclass
class Site:
    folder: Path
    restic: Restic

    @property
    def shop(self):
        return self.folder / "shop"

    @property
    def subject(self):
        return Subject("shop", Kind.FILES, [str(self.shop)], ["*.tmp"])

    def save(self, vouch=lambda: None):
        with scratch.Scratch(str(self.folder / "scratch")).folder("save", "shop") as work:
            return saving.save(self.subject, Reason.PERSON, self.restic, work, lambda _: None, vouch)

    def fetch(self, backup):
        (work := self.folder / "fetched").mkdir(exist_ok=True)
        return fetching.fetch(self.restic, backup, work)

    def list_backups(self):
        return layout.list_backups(self.restic.list_snapshots())


def make_site(folder, repository):
    (folder / "shop/old").mkdir(parents=True)
    (folder / "shop/old/page").write_bytes(os.urandom(300_000))
    made = Site(folder, Restic(repository, folder / "cache", "site", "n1"))
    with pytest.raises(Absent):
        made.restic.identify()
    made.restic.create()
    return made


@pytest.fixture
def site(tmp_path):
    return make_site(tmp_path, Repository(str(tmp_path / "repository"), PASSWORD))


def describe(top):
    found = {}
    for each in (top, *top.rglob("*")):
        facts = each.lstat()
        content = each.readlink() if each.is_symlink() else each.read_bytes() if each.is_file() else None
        found[each.relative_to(top)] = content, facts.st_mode, facts.st_uid, each.is_file() and facts.st_mtime_ns
    return found


@pytest.mark.parametrize("journal", ["wal", "delete"])
@pytest.mark.extended
def test_a_backup_beside_a_busy_application_shows_one_moment(site, journal):
    with subprocess.Popen([sys.executable, "-c", WRITER, site.shop, journal], stdout=subprocess.PIPE) as writer:
        try:
            writer.stdout.readline()
            backups = [site.save() for _ in range(3)]
        finally:
            writer.kill()
    for backup in backups:
        fetched = site.fetch(backup)
        shop = Path(f"{fetched.tree}{site.shop}")
        assert data_of(site.subject).check(fetched.tree, fetched.changed) == "1 SQLite database opens"
        count = [
            sys.executable,
            "-c",
            "import sqlite3; print(*sqlite3.connect('index.db').execute('select count(*) from t').fetchone())",
        ]
        rows, pages = int(subprocess.check_output(count, cwd=shop)), {int(each.name) for each in shop.glob("pages/*/*")}
        assert rows and pages in (set(range(1, rows + 1)), set(range(1, rows + 2)))
        assert int.from_bytes((shop / "mapped").read_bytes()[:8]) in (rows, rows - 1)


def test_all_that_changes_while_restic_reads_is_in_the_backup_and_plain_tools_restore_it(site, monkeypatch):
    shop, save = site.shop, Restic.save
    for name in ("gone/a", "moved/deep/b", "becomes-file/c", "becomes-link/d"):
        (shop / name).parent.mkdir(parents=True)
        (shop / name).write_text(name)
    (shop / "becomes-folder").symlink_to(site.folder)

    def change(self, paths, tags, *more, **options):
        saved = save(self, paths, tags, *more, **options)
        script = """rm -r gone becomes-*; mv moved arrived; echo new > becomes-file; ln -s /etc becomes-link
        mkdir becomes-folder; echo x > becomes-folder/$'caf\\xe9 [1]'; chown 33 old/page; chmod 2750 old; mkfifo pipe"""
        subprocess.run(["bash", "-ec", script * (tags["part"] == "base")], cwd=shop, check=True)
        return saved

    monkeypatch.setattr(Restic, "save", change)
    backup = site.save()
    assert describe(Path(f"{site.fetch(backup).tree}{shop}")) == describe(shop)
    page = (Path(__file__).parents[4] / "docs/reference/backups.md").read_text()
    recipe = page.partition("```sh\n")[2].partition("```")[0].replace("BACKUP", backup.id).replace("BASE", backup.base)
    variables = os.environ | site.restic.repository.variables | {"RESTIC_CACHE_DIR": str(site.folder / "cache")}
    subprocess.run(["bash", "-ec", recipe], cwd=site.folder, env=variables, check=True)
    assert describe(Path(f"{site.folder}/data{shop}")) == describe(shop)


def test_a_restore_makes_the_folder_equal_and_leaves_what_is_excluded(site):
    backup, before = site.save(), describe(site.shop)
    page, facts = site.shop / "old/page", (site.shop / "old/page").stat()
    page.write_bytes(bytes(facts.st_size))
    os.utime(page, ns=(facts.st_atime_ns, facts.st_mtime_ns))
    for name in ("later", "cache.tmp"):
        (site.shop / name).write_text("x")
    fetching.place(data_of(site.subject), site.fetch(backup), "1")
    (site.shop / "cache.tmp").unlink()
    assert describe(site.shop) == before


@pytest.mark.extended
def test_the_proof_finds_a_file_that_differs_from_its_unchanged_original(site):
    fetched = site.fetch(site.save())
    manifest, page = replace(fetched.manifest, began_ns=2**62), Path(f"{fetched.tree}{site.shop}/old/page")
    assert comparison.compare(str(fetched.tree), manifest) == 1
    facts = page.stat()
    page.write_bytes(bytes(facts.st_size))
    os.utime(page, ns=(facts.st_atime_ns, facts.st_mtime_ns))
    with pytest.raises(StepError, match="differs from its unchanged original"):
        comparison.compare(str(fetched.tree), manifest)


def test_a_copy_that_has_stopped_being_current_leaves_no_backup(site):
    def refuse():
        raise StepError("outdated")

    with pytest.raises(StepError, match="outdated"):
        site.save(refuse)
    assert site.list_backups() == []


@pytest.mark.extended
def test_a_wrong_password_is_named(site):
    wrong = replace(site.restic, repository=replace(site.restic.repository, password="AnotherMarker"))
    with pytest.raises(StepError, match="the password does not open the repository") as raised:
        wrong.identify()
    assert not isinstance(raised.value, Absent) and "Marker" not in str(raised.value)


def test_a_damaged_repository_is_named_before_any_file_of_the_service_changes(site):
    backup = site.save()
    pack = max((site.folder / "repository/data").glob("*/*"), key=lambda each: each.stat().st_size)
    with pack.open("r+b") as file:
        file.seek(1000)
        file.write(bytes(100))
    with pytest.raises(StepError, match="the repository is damaged"):
        site.fetch(backup)


@pytest.mark.needs("namespaces")
@pytest.mark.extended
def test_a_full_repository_is_named_and_keeps_its_backups(tmp_path):
    (disk := tmp_path / "disk").mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2M", "small", disk], check=True)
    try:
        site = make_site(tmp_path, Repository(str(disk / "repository"), PASSWORD))
        backup, before = site.save(), describe(site.shop)
        (site.shop / "large").write_bytes(os.urandom(4 << 20))
        with pytest.raises(StepError, match="a disk is full"):
            site.save()
        assert [each.id for each in site.list_backups()] == [backup.id]
        assert describe(Path(f"{site.fetch(backup).tree}{site.shop}")) == before
    finally:
        subprocess.run(["umount", disk], check=True)


@pytest.mark.extended
def test_a_backup_that_does_not_fit_is_not_fetched(site):
    with pytest.raises(StepError, match="--scratch FOLDER"):
        site.fetch(replace(site.save(), room=1 << 60))


@pytest.mark.needs("namespaces")
@pytest.mark.extended
def test_the_lock_of_a_dead_node_is_removed_and_that_of_another_site_is_not(site):
    def leave_lock(host):
        locks, command = site.folder / "repository/locks", f"hostname {host}; exec restic --no-cache backup --stdin"
        before, variables = set(locks.iterdir()), os.environ | site.restic.repository.variables
        with subprocess.Popen(
            ["unshare", "--uts", "sh", "-c", command], stdin=subprocess.PIPE, env=variables
        ) as holder:
            assert wait_until(lambda: {each for each in locks.iterdir() if "tmp" not in each.name} - before, 60, 0.05)
            holder.kill()

    restic = replace(site.restic, list_dead=lambda: ["n2"])
    leave_lock("site.n2")
    restic.forget([])
    leave_lock("old.n1")
    with pytest.raises(StepError, match="another restic has locked"):
        restic.forget([])


@pytest.mark.extended
def test_a_stop_kills_the_readers_of_its_resource_only(tmp_path):
    program = "import sys, pathlib; from agents.backup.readers import reading\nwith reading(pathlib.Path(sys.argv[1]), ['db']): input('\\n')"
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", program, tmp_path], start_new_session=True, **pipes) as reader:
        reader.stdout.readline()
        readers.interrupt(tmp_path, "other")
        assert list((tmp_path / readers.FOLDER).iterdir())
        readers.interrupt(tmp_path, "db")
        assert reader.wait() == -9


@contextlib.contextmanager
def serving(command):
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]

    def answers():
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)):
            return True

    with subprocess.Popen([*map(str, command), "-p", str(port)], stderr=subprocess.DEVNULL) as server:
        try:
            assert wait_until(answers, 120, 0.1)
            yield port
        finally:
            server.kill()


@pytest.mark.extended
def test_s3_holds_a_backup(tmp_path):
    with serving([sys.executable, "-m", "moto.server", "-H", "127.0.0.1"]) as port:
        site = make_site(tmp_path, Repository(f"s3:http://127.0.0.1:{port}/site", PASSWORD, "id", "secret"))
        assert describe(Path(f"{site.fetch(site.save()).tree}{site.shop}")) == describe(site.shop)


@pytest.mark.needs("ssh", "/usr/sbin/sshd")
@pytest.mark.extended
def test_sftp_holds_a_backup_and_a_dead_server_is_named(tmp_path, monkeypatch):
    key, known, ssh = tmp_path / "key", tmp_path / "known", tmp_path / "bin/ssh"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
    known.write_text(f"* {key.with_suffix('.pub').read_text()}")
    ssh.parent.mkdir()
    ssh.write_text(f'#!/bin/sh\nexec {shutil.which("ssh")} -F none -i {key} -oUserKnownHostsFile={known} "$@"\n')
    ssh.chmod(0o755)
    monkeypatch.setenv("PATH", f"{ssh.parent}:{os.environ['PATH']}")
    Path("/run/sshd").mkdir(exist_ok=True)
    options = (
        f"AuthorizedKeysFile={key}.pub",
        "StrictModes=no",
        "ListenAddress=127.0.0.1",
        "PidFile=none",
        "Subsystem=sftp internal-sftp",
    )
    with serving(["/usr/sbin/sshd", "-D", "-f", os.devnull, "-h", key, *(f"-o{each}" for each in options)]) as port:
        site = make_site(tmp_path, Repository(f"sftp://root@127.0.0.1:{port}/{tmp_path}/repository", PASSWORD))
        assert describe(Path(f"{site.fetch(site.save()).tree}{site.shop}")) == describe(site.shop)
    with pytest.raises(StepError, match="ssh does not reach"):
        site.save()
