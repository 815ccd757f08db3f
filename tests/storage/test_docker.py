"""The manual's unit for Compose with Debian's Docker, which needs a kernel of its own."""

import contextlib
import re
import textwrap
from collections.abc import Iterator

import pytest
import rig_image
from application_machines import unpack, upgrade
from applications.table import Application
from rig import NODES, Rig, until
from rig_faults import bring_back, cut_power, other
from rig_stages import MARKS, booted, clustered, machines, settle, user_mode_files

pytestmark = [pytest.mark.extended, *MARKS]

DOCKER = Application("docker", "docker.io containerd", "", {})
ADDRESS = "10.77.0.100"
BOTH = ["shop-web-1", "shop-worker-1"]
PAGE = rig_image.PROJECT / "docs/guide/other-managers.md"
INSTALL = """set -e
sed 's/up -d/& web/' > /etc/systemd/system/shop.service  # The worker only starts as a dependency.
echo "ExecStartPost=/bin/sh -c 'while [ -e /run/slow ]; do sleep 1; done'" >> /etc/systemd/system/shop.service
echo TimeoutStopSec=90 >> /etc/systemd/system/shop.service  # the default outside the rig
rm -f /usr/sbin/policy-rc.d
# User-mode Linux has no packet filter for IPv4. Docker's proxy then serves the published ports.
iptables -t nat -P OUTPUT ACCEPT || echo '{"iptables": false}' > /etc/docker/daemon.json
systemctl -q enable --now docker
mkdir -p /root/image/bin /srv/shop/uploads && cp /bin/busybox /root/image/bin
echo shop > /root/image/index.html
tar -C /root/image -c . | docker import - localhost/shop
cat > /srv/shop/compose.yaml <<END
services:
  web:
    image: localhost/shop
    pull_policy: never
    restart: unless-stopped
    init: true
    command: busybox httpd -f
    depends_on: [worker]
    ports: ["8080:80"]
    volumes: ["./uploads:/data"]
  worker:
    image: localhost/shop
    pull_policy: never
    restart: always
    init: true
    command: busybox sleep 9d
END
docker run -d --init --name bystander --restart always --network none localhost/shop busybox sleep 9d
sync
"""


def with_docker(rig: Rig) -> None:
    unpack(rig, [DOCKER, Application("tools", "busybox-static nftables", "", {})])


def with_shop(rig: Rig) -> None:
    rig.install(
        rig_image.unpacked("newer-packages") / "docker-compose", "/usr/libexec/docker/cli-plugins/docker-compose"
    )
    rig.each(INSTALL, textwrap.dedent(re.findall(r"(?m)^    \[Unit\]\n(?:    .*\n)+", PAGE.read_text())[0]))
    rig.run("n1", "systemctl start shop && echo 1 > /srv/shop/uploads/order")


def protected(rig: Rig) -> None:
    said = rig.run("n1", f"crm --force protect shop --ip {ADDRESS} --leave /srv/shop/uploads 2>&1")
    assert f"watched through {', '.join(BOTH)}" in said and "/srv/shop/uploads" in said, said


@pytest.fixture(scope="module")
def rig() -> Iterator[Rig]:
    if not user_mode_files():
        pytest.skip("needs User-mode Linux")
    with machines(with_docker, booted, with_shop, clustered, protected, user_mode=True) as made:
        yield made


def running(rig: Rig, node: str) -> list[str]:
    return sorted(rig.run(node, "docker ps --filter name=shop --format '{{.Names}}'").split())


def answers(rig: Rig) -> bool:
    with contextlib.suppress(OSError), rig.connect(ADDRESS, 8080, 5) as client:
        client.sendall(b"GET / HTTP/1.0\r\n\r\n")
        return b" 200 " in client.recv(100)
    return False


def serving(rig: Rig) -> str:
    """Wait until exactly one node runs the containers, without their restart policies. Return it."""
    until(lambda: answers(rig), "the shop answers")
    settle(rig, rig.running()[0])
    (home,) = (node for node in rig.running() if running(rig, node))
    until(lambda: running(rig, home) == BOTH, "both containers run")
    rig.wait(home, f"! docker inspect -f '{{{{.HostConfig.RestartPolicy.Name}}}}' {' '.join(BOTH)} | grep -vx no")
    return home


def assert_boots_without_the_shop(rig: Rig, node: str) -> None:
    bring_back(rig, node)
    rig.wait(node, "docker ps | grep bystander")
    starts = "docker events --since 1 --until $(date +%s.%N) -f event=start --format '{{.Actor.Attributes.name}}'"
    assert rig.run(node, starts).split() == ["bystander"]


def test_no_container_of_the_unit_starts_after_a_power_cut(rig: Rig) -> None:
    for _ in NODES:  # The containers are first those of a person, and then those of the cluster.
        cut_power(rig, old := serving(rig))
        assert serving(rig) == other(old)
        assert_boots_without_the_shop(rig, old)


def test_nor_after_a_power_cut_during_its_start(rig: Rig) -> None:
    spare = other(home := serving(rig))
    rig.run(spare, "cd /srv/shop && docker compose down")  # Only new containers have their restart policies.
    rig.run(spare, f"touch /run/slow && crm_resource --move -r shop -N {spare}")
    until(lambda: running(rig, spare) == BOTH, "the containers run")
    rig.run(spare, "sync")
    cut_power(rig, spare)
    rig.run(home, "crm resource clear shop")
    assert serving(rig) == home
    assert_boots_without_the_shop(rig, spare)
    assert not any(rig.each("find /etc/systemd/system -name 'vigil-disarm-*'"))


@pytest.mark.parametrize(
    "line",
    [
        "docker kill shop-worker-1",
        "cd /srv/shop && docker compose up -d --force-recreate",
        "systemctl restart docker",
        upgrade([DOCKER]),
        "kill -KILL $(cat /run/docker.pid); timeout 600 sh -c 'until docker ps; do :; done'",
    ],
    ids=["crash", "by-hand", "restart", "upgrade", "crash-of-docker"],
)
def test_the_shop_stays_on_its_node_without_a_failure(rig: Rig, line: str) -> None:
    home, fencings = serving(rig), rig.fencings()
    rig.run(home, line)
    assert (serving(rig), rig.fencings()) == (home, fencings)
    assert "fail-count" not in rig.run(home, "cibadmin -Q")


def test_a_job_that_removes_itself_may_end(rig: Rig) -> None:
    home = serving(rig)
    labels = "-l com.docker.compose.project=shop -l com.docker.compose.service=worker"
    job = f"docker run -d --rm --name warm {labels} -v /run/gate:/gate localhost/shop busybox cat /gate"
    rig.run(home, f"mkfifo /run/gate && {job} && docker kill shop-worker-1")
    assert serving(rig) == home  # The monitor that has started the worker has also seen the job.
    rig.run(home, "echo > /run/gate")
    rig.wait(home, "crm events --kind upkeep | grep 'warm has done its job'")
    assert "fail-count" not in rig.run(home, "cibadmin -Q")
