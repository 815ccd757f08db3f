"""A site for `crm backup`: a volume with SQLite, a mirror, a Compose project and three databases, with their clients.

The repository is an S3 server in the rig's network. n3 is a bare machine with a source of packages. With
VIGIL_BACKUP_LAB=1, a lab takes the place of the machines (`backup_lab`). To keep the site running for experiments:

    export VIGIL_RIG_HOME=/var/tmp/rig PYTHONPATH=tests/storage:tests/integration/support:tests
    python tests/storage/backup_site.py                  # builds the site, with its backups
    python tests/storage/backup_site.py n1 'crm backup list'
    VIGIL_BACKUP_KEPT=1 pytest tests/storage/test_backup.py -k mistake
    python tests/storage/backup_site.py down
"""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import compose_shop
import pg8000.native
import pymysql
import rig_image
from application_machines import unpack
from applications import packages
from applications.table import Application
from backup_lab import LabRig
from rig import SWITCH, Rig, until
from rig_image import call
from rig_stages import KEPT, booted, clustered, settle, user_mode_files

S3_PORT = 9000
REPOSITORY = f"s3:http://{SWITCH[0]}:{S3_PORT}/site"
PASSWORD, SECRET_KEY = "MarkerOfThePassword", "MarkerOfTheSecretKey"
LOGIN = f"{REPOSITORY} --password-file /root/password --credentials-file /root/s3"
SETUP = f"crm backup setup {LOGIN}"
FAR = "10.78.0.105" if os.environ.get("VIGIL_BACKUP_LAB") else "10.77.2.105"
"""The address of Redis. The new server is not in its network."""
IN_LAB = bool(os.environ.get("VIGIL_BACKUP_LAB"))
_CREDENTIALS = """umask 077; read -r password key
echo $password > /root/password
printf 'AWS_ACCESS_KEY_ID=rig-user\\nAWS_SECRET_ACCESS_KEY=%s\\n' $key > /root/s3; sync -f /root"""
_PACKAGES = Application(
    "site",
    "docker.io containerd busybox-static restic postgresql mariadb-server mariadb-backup redis-server sqlite3",
    "",
    {},
)
_UNITS = """set -e
printf '[mysqld]\\ninnodb_log_file_size=16M\\ninnodb_buffer_pool_size=32M\\n' > /etc/mysql/conf.d/rig.cnf
useradd --system --uid 80${HOSTNAME#n} notes; useradd --system --uid 81${HOSTNAME#n} wiki
printf '[Service]\\nUser=notes\\nExecStart=/usr/local/bin/notes /srv/notes 7001 sqlite\\n' > /etc/systemd/system/notes.service
printf '[Service]\\nUser=wiki\\nExecStart=/usr/local/bin/wiki /srv/wiki 7002\\n' > /etc/systemd/system/wiki.service
systemctl daemon-reload; sync -f /etc"""
_SHOP = """set -e
mkdir -p /srv/shop/uploads /root/image/{bin,www/cgi-bin} && cd /root/image
cp /bin/busybox bin && ln -s busybox bin/sh
cat > www/cgi-bin/write <<'END'
#!/bin/sh
for each in /rows/keys /uploads/keys; do echo "$QUERY_STRING" >> $each && busybox sync $each || exit; done
printf 'Content-Type: text/plain\\r\\n\\r\\nstored by version 1\\n'
END
chmod +x www/cgi-bin/write; tar -c . | docker import -c 'ENV PATH=/bin' - localhost/shop
cd /srv/shop; cat > compose.yaml <<'END'
services:
  web:
    image: localhost/shop
    restart: always
    stop_signal: SIGKILL
    command: busybox httpd -f -h /www
    ports: ["8080:80"]
    volumes: ["./uploads:/uploads", "rows:/rows"]
volumes:
  rows:
END
docker compose up -d; sync -f /srv"""
_ON_VOLUME = "--accept store-in-mirror" if IN_LAB else "--data-size 300M"
_PROTECT = f"""set -e
install -d -o notes /srv/notes && install -d -o wiki /srv/wiki && systemctl start notes wiki
crm --force protect notes --ip 10.77.0.101 {_ON_VOLUME} {"--folder" if IN_LAB else "--data"} /srv/notes
crm --force protect wiki --ip 10.77.0.102 --folder /srv/wiki
crm --force protect --compose /srv/shop --ip {compose_shop.ADDRESS} {_ON_VOLUME}
crm --force script run postgresql id=pg ip=10.77.0.103 primary=n1
crm --force script run mariadb id=maria ip=10.77.0.104 primary=n1
crm --force script run redis id=cache ip={FAR} primary=n1
crm --force configure primitive wiki-name ocf:vigil:DNSName params name=wiki.example.org servers=127.0.0.1 \\
    addresses='n1=10.77.0.1 n2=10.77.0.2' command='echo $DNS_A > /run/wiki-name' op monitor interval=60s
"""
REDIS = "REDISCLI_AUTH=$(crm resource secret cache-delay show password) redis-cli"


def with_packages(rig: Rig) -> None:
    unpack(rig, [_PACKAGES])


def with_services(rig: Rig) -> None:
    for name in ("notes", "wiki"):  # With one program, they would be one service.
        rig.install(Path(__file__).with_name("guest") / "counter", f"/usr/local/bin/{name}")
    rig.each(_UNITS)
    rig.each(_CREDENTIALS, f"{PASSWORD} {SECRET_KEY}\n")
    rig.run("n1", _SHOP)


def protected(rig: Rig) -> None:
    rig.run("n1", _PROTECT)
    settle(rig)


def with_tables(rig: Rig) -> None:
    psql = "su postgres -c 'psql -v ON_ERROR_STOP=1'"
    rig.run(find_node(rig, "pg-ip"), psql, "create user app password 'app'; create database app owner app;")
    grant = "create database app; create user app identified by 'app'; grant all on app.* to app;"
    rig.run(find_node(rig, "maria-ip"), "mariadb", grant)
    for name in ("pg", "maria"):
        ask_database(rig, name, "create table numbers (n integer primary key)")
    rig.run(find_node(rig, "cache-ip"), f"{REDIS} set greeting hello")


def with_s3(rig: Rig) -> None:
    """Start rclone's server, or else moto's."""
    shutil.rmtree(folder := rig.folder / "s3", ignore_errors=True)
    folder.mkdir()
    words = [sys.executable, "-m", "moto.server", "-H", SWITCH[0], "-p", S3_PORT]
    if rclone := shutil.which("rclone"):
        words = [rclone, "serve", "s3", folder, f"--addr={SWITCH[0]}:{S3_PORT}", f"--auth-key=rig-user,{SECRET_KEY}"]
    with (rig.folder / "s3.log").open("w") as log:
        network = rig.network if isinstance(rig, LabRig) else f"/run/netns/{rig.namespace}"
        command = ("setsid", "--fork", "sh", "-c", 'echo $$ > "$0"; exec "$@"', rig.folder / "s3.pid", "nsenter")
        command += (f"--net={network}", *map(str, words))
        subprocess.run(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, check=True)
    rig.wait("n1", f": < /dev/tcp/{SWITCH[0]}/{S3_PORT}")


def set_up(rig: Rig) -> None:
    said = rig.run("n2", SETUP)
    assert "Keep outside the cluster" in said and said.count("is proven") == 7, said


def make_rig(home: Path) -> Rig:
    return (LabRig if IN_LAB else Rig)(home)


def build(rig: Rig) -> None:
    machines = () if IN_LAB else (with_packages, booted, compose_shop.with_newer_docker, clustered)
    rig.up(0, "" if IN_LAB else user_mode_files())
    for stage in (*machines, with_s3, with_services, protected, with_tables, set_up):
        sys.stdout.write(f"{time.strftime('%T')} {stage.__name__}\n")
        sys.stdout.flush()
        stage(rig)


def end(rig: Rig) -> None:
    with contextlib.suppress(OSError):
        os.kill(int((rig.folder / "s3.pid").read_text()), signal.SIGKILL)
    (rig.folder / "s3.pid").unlink(missing_ok=True)
    rig.down()


def bare_machine(rig: Rig) -> str:
    """Boot a node with only Vigil, the credentials and a source of packages. It lacks the network of `FAR`."""
    if isinstance(rig, LabRig):
        rig.make_bare("n2")
        rig.run("n2", f"ip address flush dev eth1; {_CREDENTIALS}", f"{PASSWORD} {SECRET_KEY}\n")
        return "n2"
    with tempfile.TemporaryDirectory() as name:
        status = rig_image.unpacked("debian") / "var/lib/dpkg/status"
        packages.download([_PACKAGES], Path(name), "-o", f"Dir::State::status={status}")
        index = call("sh", "-c", f"cd {name} && {_INDEX}")
        (Path(name) / "Packages").write_text(index)
        copy = 'mount -o loop "$0" /mnt; cp -r "$1" /mnt/srv/packages; chmod -R a+rX /mnt/srv/packages; umount /mnt'
        call("unshare", "--mount", "sh", "-ec", copy, rig.system_disk("n3"), name)
    rig.boot("n3")
    if KEPT:
        rig.push()
    sources = "rm -f /etc/apt/sources.list.d/* /etc/apt/apt.conf.d/99*; echo 'deb [trusted=yes] file:/srv/packages ./'"
    rig.run("n3", f"{sources} > /etc/apt/sources.list; ip address flush dev eth2")
    rig.run("n3", _CREDENTIALS, f"{PASSWORD} {SECRET_KEY}\n")
    # No package has the newer Docker. A diversion keeps it when the command installs the older one.
    for each in compose_shop.PROGRAMS:
        rig.run("n3", f"dpkg-divert --local --no-rename --divert /{each}.debian /{each}")
    compose_shop.install_newer_docker(rig)
    return "n3"


_INDEX = """for each in *.deb; do dpkg-deb -f "$each"; echo "Filename: ./$each"; echo "Size: $(stat -c %s "$each")"
echo "SHA256: $(sha256sum < "$each" | cut -c-64)"; echo; done"""


def find_node(rig: Rig, resource: str) -> str:
    def look() -> list[str]:
        return re.findall(r"running on: (\S+)", rig.attempt(rig.running()[0], f"crm_resource -W -r {resource}").stdout)

    return until(look, f"{resource} runs")[0]


def ask_database(rig: Rig, name: str, statement: str) -> list[int]:
    if name == "pg":
        link = rig.connect("10.77.0.103", 5432, 30)
        with link, pg8000.native.Connection("app", password="app", sock=link, ssl_context=False) as server:
            return [each[0] for each in server.run(statement) or ()]
    with rig.connect("10.77.0.104", 3306, 30) as link:
        options = {"database": "app", "autocommit": True, "defer_connect": True, "ssl_disabled": True}
        connection = pymysql.connect(user="app", password="app", read_timeout=30, **options)
        connection.connect(link)
        with connection, connection.cursor() as cursor:
            cursor.execute(statement)
            return [each[0] for each in cursor.fetchall()]


def _count(address: str, port: int) -> Callable[[Rig, int], bool]:
    def write(rig: Rig, number: int) -> bool:
        with rig.connect(address, port, 30) as link:
            link.sendall(b"%d\n" % number)
            return link.recv(10) == b"stored\n"

    return write


def _buy(rig: Rig, number: int) -> bool:
    customer = compose_shop.Customer(rig, compose_shop.ADDRESS)
    customer.write(str(number))
    return bool(customer.stored)


@dataclass(frozen=True)
class Store:
    """`read`: a script that prints the numbers of a copy in $to. A second line has those that are written later."""

    write: Callable[[Rig, int], object]
    read: str
    options: str = ""


STORES = {
    "notes": Store(
        _count("10.77.0.101", 7001),
        "echo $(cat $to/srv/notes/pages/*); echo $(sqlite3 $to/srv/notes/index.db 'select n from pages')",
    ),
    "wiki": Store(
        _count("10.77.0.102", 7002), "echo $(cat $to/srv/wiki/pages/*); echo $(seq $(cat $to/srv/wiki/last))"
    ),
    "shop": Store(_buy, f"echo $(cat $to{compose_shop.DATABASE}/keys); echo $(cat $to/srv/shop/uploads/keys)"),
    "pg": Store(
        lambda rig, number: (
            ask_database(rig, "pg", f"insert into numbers values ({number}) on conflict do nothing") == []
        ),
        "echo $(grep -x '[0-9]\\+' $to/app.sql)",
        "--database app",
    ),
    "maria": Store(
        lambda rig, number: ask_database(rig, "maria", f"replace into numbers values ({number})") == [],
        "echo $(sed -n '/^INSERT INTO/,/;$/p' $to/app.sql | grep -o '[0-9]\\+')",
        "--database app",
    ),
}


def read_backup(rig: Rig, node: str, name: str, backup: str) -> list[set[int]]:
    """Return the numbers in a backup: those that a client writes first, and perhaps those that it writes second."""
    store = STORES[name]
    restore = f"crm backup restore {name} --id {backup} --to $to {store.options} > /dev/null"
    said = rig.run(node, f"set -e; to=/var/tmp/copy; rm -rf $to; {restore}\n{store.read}; rm -rf $to")
    return [set(map(int, line.split())) for line in said.splitlines()]


class Clients:
    """Each writes 1, 2, 3... and repeats a number until it is acknowledged. `stored`: the last such number."""

    def __init__(self, rig: Rig) -> None:
        self.rig, self.stored = rig, dict.fromkeys(STORES, 0)

    def write(self, name: str) -> None:
        with contextlib.suppress(OSError, pymysql.Error, pg8000.native.Error):
            if STORES[name].write(self.rig, self.stored[name] + 1):
                self.stored[name] += 1

    @contextlib.contextmanager
    def writing(self, *names: str) -> Iterator[None]:
        ended, before = threading.Event(), dict(self.stored)

        def work(name: str) -> None:
            while not ended.is_set():
                began = time.monotonic()
                self.write(name)
                ended.wait(max(0.1, 3 * min(1, time.monotonic() - began)))  # The machines are slow.

        threads = [threading.Thread(target=work, args=(each,)) for each in names]
        for each in threads:
            each.start()
        try:
            until(lambda: all(self.stored[each] > before[each] for each in names), "each client has written")
            yield
        finally:
            ended.set()
            for each in threads:
                each.join()


if __name__ == "__main__":
    kept = make_rig(Path(KEPT or sys.exit("expected VIGIL_RIG_HOME")))
    match sys.argv[1:]:
        case []:
            build(kept)
        case ["down"]:
            end(kept)
        case [name, line]:
            sys.exit(subprocess.run(kept.ssh(name, line), check=False).returncode)
