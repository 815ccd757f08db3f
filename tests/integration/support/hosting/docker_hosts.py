"""Two lab nodes with their own Docker, with its packet rules and its name server. They have the mirror, and no DRBD."""

import json
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any, Final

import pytest
import rig_image
from conftest import make_labs
from harness import wait_for

from crm.shell.lab import cluster
from crm.shell.lab.layout import CLIENT, Timers
from hosting.hosts import Hosts

NEEDS: Final = ("root", "namespaces", "systemd", "runc", "iptables", "rsync", "busybox", "curl", "micromamba")
BASE: Final = {"image": "localhost/base", "stop_signal": "SIGKILL", "command": "sleep 9d"}
_TIMERS: Final = Timers(keepalive_ms=1000, warntime_ms=4000, deadtime_ms=6000, initdead_ms=20_000)
_IMAGE: Final = """mkdir -p /root/image/bin && cd /root/image && cp /bin/busybox bin && bin/busybox --install bin
tar -c . | docker import - localhost/base
tar -c . | docker import -c 'VOLUME /kept' - localhost/with-volume
"""
_CONTAINERD: Final = """sed -i 's/}$/, "features": {"containerd-snapshotter": true}}/' /etc/docker/daemon.json
sync /etc/docker/daemon.json /etc/docker
systemctl restart docker"""


class DockerHosts(Hosts):
    def write(self, name: str, services: Mapping[str, Mapping[str, Any]], node: str = "n1", **more: Any) -> None:
        """Write a project to /srv/NAME. Its services are `BASE`, with the given changes."""
        whole = {"services": {service: {**BASE, **each} for service, each in services.items()}, **more}
        self.sh(node, f"mkdir -p /srv/{name}; cat > /srv/{name}/compose.yaml <<'END'\n{json.dumps(whole)}\nEND")

    def compose(self, name: str, words: str = "up -d", node: str = "n1") -> str:
        return self.sh(node, f"cd /srv/{name}; docker compose --progress quiet {words}")

    def running(self, node: str) -> set[str]:
        return set(self.sh(node, "docker ps --format '{{.Names}}'").split())

    def get(self, path: str) -> str:
        words = ["curl", "-fsm3", f"http://{self.lab.service_address}/{path}"]
        return str(cluster.run(self.lab, CLIENT, words, capture_output=True, text=True).stdout).strip()

    def until(self, node: str, line: str, limit_s: float = 150) -> None:
        wait_for(
            lambda: cluster.run(self.lab, node, ["bash", "-c", line], capture_output=True).returncode == 0,
            line,
            limit_s,
        )


@contextmanager
def make_docker_hosts(*, has_containerd: bool = False, has_new_compose: bool = True) -> Iterator[DockerHosts]:
    """Yield nodes with Debian 14's Docker. n1 has two images of BusyBox."""
    newer = rig_image.unpacked("newer-docker")
    compose = rig_image.unpacked("newer-compose") if has_new_compose else newer / "usr/libexec/docker/cli-plugins"
    with pytest.MonkeyPatch.context() as patched, make_labs() as make:
        patched.setenv("PATH", f"{compose}:{newer}/usr/bin:{newer}/usr/sbin:{os.environ['PATH']}")
        made = make(docker=True, timers=_TIMERS, kind=DockerHosts)
        assert isinstance(made, DockerHosts)
        made.shared = made.lab.shared
        made.everywhere(_CONTAINERD if has_containerd else "systemctl start docker")
        made.configure(
            f"primitive power stonith:fence_vigil_lab params ip={made.lab.power_address} "
            f'ipport={made.lab.power_port()} pcmk_host_list="n1 n2"\nproperty fencing-enabled=true fencing-action=off'
        )
        made.sh("n1", _IMAGE)
        yield made
