"""`crm protect --compose` with the real Docker, on nodes without DRBD."""

import pytest
from compose_shop import ADDRESS, list_running, with_docker, with_newer_docker
from rig import Rig, until
from rig_faults import bring_back, cut_power
from rig_stages import MARKS, booted, clustered, machines, settle, user_mode_files

pytestmark = [pytest.mark.extended, *MARKS]

PROTECT = f"protect --compose /srv/notes --ip {ADDRESS}"
PAGES = "/var/lib/docker/volumes/notes_pages/_data"
PROJECT = """set -e
tar -cC / bin/busybox | docker import - localhost/base
mkdir -p /srv/notes/{build,uploads} && cd /srv/notes
printf 'FROM localhost/base\\nCOPY version /\\nCOPY --chown=33:33 version /pages/index.html\\n' > build/Dockerfile
echo 1 > build/version
chown 33:33 uploads
cat > compose.yaml <<'END'
services:
  web:
    build: build
    restart: always
    init: true
    user: "33:33"
    command: /bin/busybox httpd -f -p 8080 -h /pages
    ports: ["8080:8080"]
    volumes: ["pages:/pages", "./uploads:/uploads"]
volumes:
  pages:
END
docker compose up -d && sync
"""
INSIDE = "docker exec notes-web-1 /bin/busybox"


def write(rig: Rig, node: str, text: str) -> None:
    rig.run(node, f"{INSIDE} sh -ec 'echo {text} > /pages/index.html; echo {text} > /uploads/last'")


def assert_serves(rig: Rig, node: str, text: str, version: int) -> None:
    until(lambda: list_running(rig, node), f"{node} runs the project")
    settle(rig, node)
    assert [each for each in rig.running() if list_running(rig, each)] == [node]
    assert rig.run(node, f"{INSIDE} cat /pages/index.html /uploads/last /version") == f"{text}\n{text}\n{version}\n"


def test_a_mirrored_project_keeps_its_files_and_images_from_the_takeover_to_its_return() -> None:
    if not user_mode_files():
        pytest.skip("needs User-mode Linux")
    with machines(with_docker, booted, with_newer_docker, clustered, user_mode=True) as rig:
        rig.each("rm /usr/sbin/drbdadm && sync")
        rig.run("n1", PROJECT)
        write(rig, "n1", "first")
        assert "the project's folders are mirrored" in rig.attempt("n2", f"crm {PROTECT} 2>&1").stdout
        assert rig.each("ls /etc/systemd/system | grep -c notes || true") == ["0\n"] * 2
        assert "n2 has a copy of" in rig.run("n2", f"crm --force {PROTECT}")
        assert "On n2, notes-web-1 runs" in rig.run("n1", "crm --force drill notes")
        assert_serves(rig, "n1", "first", 1)

        rig.run("n2", "cd /srv/notes && docker compose up -d")
        until(lambda: not list_running(rig, "n2"), "the cluster ends the second copy", 120)
        rig.run("n2", "docker system prune -af --volumes && docker volume prune -af")
        rig.wait("n2", f"grep first {PAGES}/index.html")

        rig.run("n1", "cd /srv/notes && echo 2 > build/version && docker compose up -d --build")
        write(rig, "n1", "second")
        image = rig.run("n1", "docker inspect -f '{{.Image}}' notes-web-1").strip()
        rig.wait("n2", f"docker image inspect {image} && ! ls /var/lib/vigil-compose/*.loading")
        rig.wait("n2", f"grep second {PAGES}/index.html && grep second /srv/notes/uploads/last")
        cut_power(rig, "n1")
        assert_serves(rig, "n2", "second", 2)
        write(rig, "n2", "third")
        bring_back(rig, "n1")

        assert "runs on n2, with its restart policies" in rig.run("n2", "crm --force unprotect notes")
        rig.run("n2", "sync")
        for node in ("n1", "n2"):
            rig.off(node)
        rig.boot("n1", "n2")
        assert_serves(rig, "n2", "third", 2)
