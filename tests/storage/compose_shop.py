"""A project of Compose on two machines with Debian 14's Docker: a web application, PostgreSQL and a worker."""

import contextlib
import re
import shutil
import subprocess
import tempfile
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import rig_image
from application_machines import unpack
from applications.table import Application
from rig import Rig, until
from volume_service import PATIENT

ADDRESS = "10.77.0.100"
CONTAINERS = ["shop-db-1", "shop-web-1", "shop-worker-1"]
DATABASE = "/var/lib/docker/volumes/shop_rows/_data"
PROGRAMS = (
    *(f"usr/bin/{each}" for each in ("docker", "containerd", "containerd-shim-runc-v2", "docker-registry")),
    *(f"usr/sbin/{each}" for each in ("dockerd", "docker-proxy")),
    *(f"usr/libexec/docker/cli-plugins/docker-{each}" for each in ("compose", "buildx")),
)
"""Debian 14's runc needs a newer C library, so that of Debian 12 stays."""
_POSTGRESQL = Path("/usr/lib/postgresql/15")
_NODE = f"""set -e
{PATIENT}
rm -f /usr/sbin/policy-rc.d
# User-mode Linux has no packet filter for IPv4. Docker's proxy then serves the published ports.
echo '{{"iptables": false, "ip6tables": false}}' > /etc/docker/daemon.json
# The database's id belongs to an account that has another id on the other node.
echo "other:x:70${{HOSTNAME#n}}:70${{HOSTNAME#n}}::/:/bin/false" >> /etc/passwd
systemctl -q enable --now docker
sync
"""
_SCRIPTS = {
    "bin/database": """[ -e /rows/PG_VERSION ] || initdb -D /rows -A trust -U shop --no-sync --no-locale >/dev/null
echo 'host all all all trust' > /rows/pg_hba.conf
rm -f /rows/postmaster.pid
exec postgres -D /rows -h '*' -k '' -c shared_buffers=8MB -c max_wal_size=48MB -c min_wal_size=32MB -c jit=off""",
    "www/cgi-bin/write": """psql -qc "create table if not exists rows (key text); insert into rows values ('$QUERY_STRING')" || exit
echo "$QUERY_STRING" >> /uploads/keys && sync /uploads/keys /uploads || exit
printf 'Content-Type: text/plain\\r\\n\\r\\nstored by version %s\\n' "$(cat /version)\"""",
}
_PROJECT = """set -e
mkdir -p /srv/shop/{uploads,worker} && cd /srv/shop
echo PORT=8080 > .env
printf 'FROM localhost/database\\nCOPY version /\\n' > worker/Dockerfile
cat > compose.yaml <<'END'
services:
  db:
    image: localhost/database
    pull_policy: never
    restart: unless-stopped
    user: "701"
    command: database
    stop_signal: SIGINT
    volumes: ["rows:/rows"]
    networks: {default: {ipv4_address: 172.30.0.200}}  # Docker's name server needs a packet filter.
    healthcheck: {test: [CMD, pg_isready, -h127.0.0.1, -dpostgres], interval: 10s, timeout: 60s, start_period: 300s}
  web:
    image: 127.0.0.1:5000/shop
    restart: always
    init: true
    command: httpd -f -h /www
    environment: {PGHOST: 172.30.0.200, PGUSER: shop, PGDATABASE: postgres}
    depends_on: {db: {condition: service_healthy}}
    ports: ["${PORT}:80"]
    volumes: ["./uploads:/uploads"]
  worker:
    build: worker
    profiles: [jobs]
    init: true
    command: sh -c 'echo "worker $$(cat /version) waits"; exec sleep 9d'
  debugger:
    image: localhost/absent
    profiles: [debug]
  restore:
    image: localhost/database
    profiles: [restore]
    network_mode: none
    command: sh -c 'echo restored >> /uploads/restores'
    volumes: ["./uploads:/uploads"]
volumes:
  rows:
networks:
  default: {ipam: {config: [subnet: 172.30.0.0/24]}}
END
printf 'services:\\n  worker:\\n    restart: on-failure:3\\n' > compose.override.yaml
"""
_UPDATE = """set -e
name=127.0.0.1:5000/shop
echo '{version: 0.1, http: {addr: "127.0.0.1:5000"}, storage: {filesystem: {rootdirectory: /var/tmp/images}}}' > /run/registry.yml
systemd-run -q --collect -u registry docker-registry serve /run/registry.yml
trap 'systemctl stop registry' EXIT
docker run --name build --network none localhost/database sh -c "echo $version > /version"
docker commit build $name:amd64
docker rm build
tar -c -C /etc hostname | docker import --platform linux/arm64 - $name:arm64
docker push -q $name:amd64
docker push -q $name:arm64
docker manifest create --insecure $name $name:amd64 $name:arm64
docker manifest push --insecure --purge $name
docker rmi $name:amd64 $name:arm64

cd /srv/shop
echo $version > worker/version
docker compose --profile jobs pull -q --ignore-buildable
docker compose --profile jobs build -q
docker compose --profile jobs up -d
"""


def with_docker(rig: Rig) -> None:
    unpack(rig, [Application("docker", "docker.io containerd busybox-static", "", {})])


def install_newer_docker(rig: Rig) -> None:
    newer = rig_image.unpacked("newer-docker")
    for each in PROGRAMS:
        rig.install(newer / each, f"/{each}")
    if shutil.which("micromamba"):
        rig.install(
            rig_image.unpacked("newer-compose") / "docker-compose", "/usr/libexec/docker/cli-plugins/docker-compose"
        )


def with_newer_docker(rig: Rig) -> None:
    install_newer_docker(rig)
    rig.each(_NODE)


def with_containerd_store(rig: Rig) -> None:
    """Choose the store that a new installation of Docker 29 has."""
    rig.each("""sed -i 's/}$/, "features": {"containerd-snapshotter": true}}/' /etc/docker/daemon.json && sync""")
    assert rig.each("systemctl restart docker && docker info -f '{{.Driver}}'") == ["overlayfs\n"] * 2


def import_image(rig: Rig, name: str, write: Callable[[Path], Path]) -> None:
    """Give n1 an image with the files that a function writes into a folder."""
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryFile() as archive:
        subprocess.run(["tar", "-C", write(Path(folder)), "-c", "."], stdout=archive, check=True)
        archive.seek(0)
        command = f"docker import -c 'ENV PATH=/bin:{_POSTGRESQL}/bin' - {name}"
        subprocess.run(rig.ssh("n1", command), stdin=archive, check=True)


def with_shop(rig: Rig) -> None:
    """Start the project on n1. n2 has only Docker."""
    import_image(rig, "localhost/database", write_image)
    rig.run("n1", _PROJECT)
    update_shop(rig, "n1", 1)
    rig.run("n1", "sync")


def update_shop(rig: Rig, node: str, version: int) -> list[str]:
    """Pull a version of the application, build one of the worker, and start both. Return the ids of their images.

    The registry runs on the node, and only meanwhile. As with published images, the name has a second platform.
    """
    rig.run(node, f"version={version}\n{_UPDATE}")
    return rig.run(node, "docker inspect -f '{{.Image}}' shop-web-1 shop-worker-1").split()


def write_image(root: Path) -> Path:
    """Fill a folder with BusyBox and PostgreSQL from this machine's packages."""
    programs = [_POSTGRESQL / "bin" / each for each in ("initdb", "postgres", "psql", "pg_isready")]
    programs += [_POSTGRESQL / "lib" / each for each in ("plpgsql.so", "dict_snowball.so")]
    libraries = set(re.findall(r"(/\S+) \(0x", rig_image.call("ldd", *programs)))
    rig_image.call("cp", "-rL", "--parents", *programs, *libraries, "/usr/share/postgresql/15", root)
    for each in ("bin", "etc", "www/cgi-bin", "rows", "usr/share/zoneinfo"):
        (root / each).mkdir(parents=True, exist_ok=True)
    rig_image.call("cp", "/bin/busybox", root / "bin")
    for each in ("sh", "httpd", "sleep", "sync", "cat", "rm"):
        (root / "bin" / each).symlink_to("busybox")
    for name, text in _SCRIPTS.items():
        (root / name).write_text(f"#!/bin/sh\n{text}\n")
        (root / name).chmod(0o755)
    (root / "www/index.html").write_text("shop\n")
    (root / "etc/passwd").write_text("root:x:0:0::/:/bin/sh\nshop:x:701:701::/:/bin/sh\n")
    rig_image.call("chown", "701:701", root / "rows")
    root.chmod(0o755)
    return root


def list_running(rig: Rig, node: str) -> list[str]:
    return sorted(rig.run(node, "docker ps --format '{{.Names}}'").split())


class Customer:
    """Writes through the cluster's address, and remembers the version that has acknowledged each key."""

    def __init__(self, rig: Rig, address: str) -> None:
        self.rig, self.address = rig, address
        self.stored: list[tuple[str, int]] = []

    def write(self, key: str) -> None:
        with contextlib.suppress(OSError), self.rig.connect(self.address, 8080, 10) as link, link.makefile() as answer:
            link.sendall(f"GET /cgi-bin/write?{key} HTTP/1.0\r\n\r\n".encode())
            if found := re.search(r"stored by version (\d+)\n", answer.read()):
                self.stored.append((key, int(found[1])))

    def find_server(self) -> str:
        """Wait for more acknowledgements, and return the only node with containers. It must have all writes."""
        before = len(self.stored)
        until(lambda: self.stored[before + 2 :], "the shop takes writes", 600)
        (home,) = (node for node in self.rig.running() if list_running(self.rig, node))
        keys, versions = zip(*self.stored, strict=True)
        for line in ("psql -Atc 'select key from rows'", "cat /uploads/keys"):
            assert set(keys) <= set(self.rig.run(home, f"docker exec shop-web-1 {line}").split())
        assert list(versions) == sorted(versions)
        return home


@contextlib.contextmanager
def shopping(rig: Rig) -> Iterator[Customer]:
    customer, stop = Customer(rig, "10.77.0.1"), threading.Event()

    def write() -> None:
        count = 0
        while not stop.wait(1):
            customer.write(f"key{(count := count + 1)}")

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield customer
    finally:
        stop.set()
        thread.join()
