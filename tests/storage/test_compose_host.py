"""A whole Docker host on one volume: nginx, a shop with PostgreSQL and notes with SQLite, under a recording client."""

import contextlib
import json
import re
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import rig_image
from compose_shop import (
    ADDRESS,
    import_image,
    list_running,
    with_containerd_store,
    with_docker,
    with_newer_docker,
    write_image,
)
from rig import NODES, Rig, until
from rig_faults import bring_back, cut_power, other
from rig_stages import MARKS, booted, clustered, joined, machines, settle, user_mode_files
from volume_service import await_copy

pytestmark = [
    pytest.mark.extended,
    pytest.mark.needs("/usr/lib/postgresql/15/bin/postgres", "nginx", "sqlite3"),
    pytest.mark.timeout(3 * 3600),
    *MARKS,
]

NGINX = """daemon off; user root root; pid /nginx.pid; error_log stderr; events {}
http { access_log off; server { listen 80;
  location /shop/ { proxy_pass http://172.31.0.10/cgi-bin/; }
  location /notes/ { proxy_pass http://172.31.0.11/cgi-bin/; } } }
"""
NOTE = """#!/bin/sh
# With its default journal, SQLite does not flush the end of a commit.
sql="pragma journal_mode=wal; create table if not exists rows (key); insert into rows values ('$QUERY_STRING')"
sqlite3 -cmd '.timeout 9000' /notes/all.db "$sql" > /dev/null || exit
printf 'Content-Type: text/plain\\r\\n\\r\\nstored by version %s\\n' "$(cat /version)"
"""
BASE = {"image": "localhost/base", "restart": "unless-stopped", "init": True, "pull_policy": "never"}
WEB = {"web": {"external": True}}
"""User-mode Linux has no packet filter for Docker's name server, so the containers have fixed addresses."""
PROJECTS: dict[str, dict[str, Any]] = {
    "proxy": {
        "services": {
            "nginx": BASE
            | {
                "command": "nginx -e stderr -c /site.conf",
                "ports": ["8080:80"],
                "networks": ["web"],
                "volumes": ["./site.conf:/site.conf:ro"],
            }
        },
        "networks": {
            "web": {"name": "web", "ipam": {"config": [{"subnet": "172.31.0.0/24", "ip_range": "172.31.0.128/25"}]}}
        },
    },
    "shop": {
        "services": {
            "db": BASE
            | {"user": "701", "command": "database", "stop_signal": "SIGINT", "volumes": ["rows:/rows"]}
            | {"networks": {"web": {"ipv4_address": "172.31.0.20"}}},
            "web": BASE
            | {"image": "localhost/shop:${VERSION}", "command": "httpd -f -h /www", "volumes": ["./uploads:/uploads"]}
            | {"environment": {"PGHOST": "172.31.0.20", "PGUSER": "shop", "PGDATABASE": "postgres", "MODE": "${MODE}"}}
            | {"networks": {"web": {"ipv4_address": "172.31.0.10"}}},
        },
        "volumes": {"rows": {"external": True}},
        "networks": WEB,
    },
    "notes": {
        "services": {
            "web": BASE
            | {
                "command": "httpd -f -h /www",
                "volumes": ["/notes"],
                "networks": {"web": {"ipv4_address": "172.31.0.11"}},
            }
        },
        "networks": WEB,
    },
    "wiki": {
        "services": {"web": BASE | {"command": "sleep 9d", "volumes": ["pages:/pages"], "networks": ["web"]}},
        "volumes": {"pages": {}},
        "networks": WEB,
    },
}
READERS = {
    "shop": ("shop-web-1 psql -Atc 'select key from rows'", "shop-web-1 cat /uploads/keys"),
    "notes": ("notes-web-1 sqlite3 -cmd '.timeout 9000' /notes/all.db 'select key from rows'",),
}


def write_files(root: Path) -> Path:
    programs = ("/usr/sbin/nginx", "/usr/bin/sqlite3")
    libraries = set(re.findall(r"(/\S+) \(0x", rig_image.call("ldd", *programs)))
    rig_image.call("cp", "-rL", "--parents", *libraries, write_image(root))
    rig_image.call("cp", *programs, root / "bin")
    (root / "var/lib/nginx").mkdir(parents=True)
    (root / "etc/group").write_text("root:x:0:\n")
    (root / "version").write_text("1\n")
    (note := root / "www/cgi-bin/note").write_text(NOTE)
    note.chmod(0o755)
    return root


def start(rig: Rig, node: str, name: str) -> None:
    rig.run(
        node,
        f"mkdir -p /srv/{name} && cd /srv/{name} && cat > compose.yaml && docker compose up -d && sync",
        json.dumps(PROJECTS[name]),
    )


def with_host(rig: Rig) -> None:
    import_image(rig, "localhost/base", write_files)
    rig.run("n1", "mkdir -p /srv/{proxy,shop} && cat > /srv/proxy/site.conf", NGINX)
    rig.run("n1", "docker tag localhost/base localhost/shop:1 && docker volume create rows")
    rig.run("n1", "cat > /srv/shop/.env", "VERSION=1\nMODE=first\n")
    for name in ("proxy", "shop", "notes"):
        start(rig, "n1", name)


class Client:
    """Writes to both applications through the proxy, and remembers what they have acknowledged."""

    def __init__(self, rig: Rig) -> None:
        self.rig, self.address, self.version = rig, "10.77.0.1", 0
        self.stored: dict[str, list[str]] = {"shop": [], "notes": []}
        self.turn = threading.Lock()

    def write(self, key: str) -> None:
        for name, script in (("shop", "write"), ("notes", "note")):
            with (
                contextlib.suppress(OSError),
                self.rig.connect(self.address, 8080, 10) as link,
                link.makefile() as answer,
            ):
                link.sendall(f"GET /{name}/{script}?{key} HTTP/1.0\r\n\r\n".encode())
                if found := re.search(r"stored by version (\d+)\n", answer.read()):
                    self.stored[name].append(key)
                    self.version = int(found[1]) if name == "shop" else self.version

    def find_server(self) -> str:
        """Wait for more acknowledgements, and return the only node with containers. It must have all writes."""
        before = {name: len(each) for name, each in self.stored.items()}
        until(lambda: all(self.stored[name][count + 1 :] for name, count in before.items()), "both take writes", 420)
        (home,) = (node for node in self.rig.running() if list_running(self.rig, node))
        for name, lines in READERS.items():
            for line in lines:
                acknowledged = set(self.stored[name])
                assert acknowledged <= set(self.rig.run(home, f"docker exec {line}").split())
        return home

    def await_spare(self) -> str:
        """Return the active node, when the other one could take over."""
        await_copy(self.rig, home := self.find_server())
        images = self.rig.run(home, "docker inspect -f '{{.Image}}' $(docker ps -q)").split()
        self.rig.wait(other(home), f"docker image inspect {' '.join(images)} && ! ls /var/lib/vigil-compose/*.loading")
        self.rig.wait(home, "! crm status | grep -E 'cannot take over|its container|stays behind'")
        return home


@contextlib.contextmanager
def writing(rig: Rig) -> Iterator[Client]:
    client, stop = Client(rig), threading.Event()

    def write() -> None:
        count = 0
        while not stop.wait(3):
            with client.turn:
                client.write(f"key{(count := count + 1)}")

    (thread := threading.Thread(target=write)).start()
    try:
        yield client
    finally:
        stop.set()
        thread.join()


def take_over(rig: Rig, client: Client) -> None:
    assert client.find_server() == "n1"
    said = rig.attempt(
        "n2", f"crm --force protect --compose /srv --ip {ADDRESS} --data-size 300M 2>&1", "", 1800
    ).stdout
    assert "n2 has each flushed write" in said, said
    client.address = ADDRESS


def drill(rig: Rig, client: Client) -> None:
    home = client.await_spare()
    assert f"On {other(home)}, shop-db-1 runs" in rig.run(home, "crm --force drill docker")


def survive_power_cut(rig: Rig, client: Client) -> None:
    cut_power(rig, old := client.await_spare())
    client.find_server()
    bring_back(rig, old)
    assert not rig.run(old, "docker events --since 1 --until $(date +%s.%N) -f event=start")


def take_down_and_edit(rig: Rig, client: Client) -> None:
    home = client.find_server()
    rig.run(home, "cd /srv/shop && docker compose down && docker compose up -d")
    rig.run(home, "sed -i s/first/second/ /srv/shop/.env")
    rig.wait(home, "crm status | grep 'web differs from its files'")
    rig.run(home, "cd /srv/shop && docker compose up -d")


def renew_anonymous_volume(rig: Rig, client: Client) -> None:
    """Docker gives the notes an empty volume, which has to follow without a command."""
    home = client.find_server()
    rig.run(home, "cd /srv/notes && docker compose down")
    with client.turn:
        client.stored["notes"].clear()
    rig.run(home, "cd /srv/notes && docker compose up -d")


def update(rig: Rig, client: Client) -> None:
    home = client.find_server()
    rig.run(home, "docker run --name build --network none localhost/base sh -c 'echo 2 > /version'")
    rig.run(home, "docker commit build localhost/shop:2 && docker rm build")
    rig.run(home, "cd /srv/shop && sed -i s/=1/=2/ .env && docker compose up -d")
    until(lambda: client.version == 2, "the update serves")


def roll_back(rig: Rig, client: Client) -> None:
    home = client.find_server()
    assert (client.version, rig.run(home, "docker exec shop-web-1 sh -c 'echo $MODE'")) == (2, "second\n")
    rig.run(home, "docker tag localhost/base localhost/shop:1")
    rig.run(home, "cd /srv/shop && sed -i s/=2/=1/ .env && docker compose up -d")
    until(lambda: client.version == 1, "the old version serves")


def prune_and_restart_engine(rig: Rig, client: Client) -> None:
    rig.each("docker system prune -af")
    rig.run(client.await_spare(), "systemctl restart docker")


def join(rig: Rig, client: Client) -> None:
    start(rig, home := client.await_spare(), "wiki")
    rig.run(home, "docker exec wiki-web-1 sh -c 'echo page > /pages/a && sync'")
    rig.run(home, "crm --force protect --compose /srv/wiki")


def reboot_both(rig: Rig, client: Client) -> None:
    client.await_spare()
    for node in NODES:
        rig.off(node)
    rig.boot(*NODES)
    joined(rig)
    client.find_server()
    assert client.version == 1


def leave(rig: Rig, client: Client) -> None:
    settle(rig, home := client.await_spare())
    assert f"The project wiki runs on {find_name(rig, home)}" in rig.run(home, "crm --force unprotect wiki")
    assert rig.run(home, "docker exec wiki-web-1 cat /pages/a; mount | grep -c wiki || :") == "page\n0\n"
    rig.run(home, "cd /srv/wiki && docker compose down")


def rename_spare(rig: Rig, client: Client) -> None:
    """The rig gives a machine its first host name back at each boot, as cloud-init does."""
    spare = other(home := client.await_spare())
    assert "gets the host name alpha" in rig.run(home, f"crm --force cluster rename {spare} alpha")
    rig.wait(spare, "! systemctl is-active vigild")
    rig.run(spare, "crm cluster start")
    joined(rig, [spare])
    client.await_spare()
    assert rig.run(spare, "uname -n; cat /etc/hostname") == "alpha\nalpha\n"


def find_name(rig: Rig, node: str) -> str:
    return rig.run(node, "crm_node -n").strip()


def give_back(rig: Rig, client: Client) -> None:
    settle(rig, home := client.await_spare())
    said = rig.run(home, "crm --force unprotect docker")
    assert f"The project shop runs on {find_name(rig, home)}, with its restart policies." in said
    assert client.find_server() == home
    assert (
        rig.each("ls /etc/systemd/system /var/lib/vigil-compose | grep -E 'shop|notes|wiki'; mount | grep drbd || :")
        == [""] * 2
    )


STORY: tuple[Callable[[Rig, Client], None], ...] = (
    *(take_over, drill, take_down_and_edit, renew_anonymous_volume, update, rename_spare, survive_power_cut),
    *(roll_back, prune_and_restart_engine, join, reboot_both, leave, survive_power_cut, give_back),
)


def test_a_host_loses_no_flushed_write_and_runs_no_container_twice() -> None:
    if not user_mode_files():
        pytest.skip("needs User-mode Linux")
    stages = (with_docker, booted, with_newer_docker, with_containerd_store, with_host, clustered)
    with machines(*stages, user_mode=True) as rig, writing(rig) as client:
        for step in STORY:
            step(rig, client)
            client.find_server()
