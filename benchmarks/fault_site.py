"""A lab with a real service, for random faults: a file system, a writer on it, a web server and an address."""

import itertools
import os
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from labs import configure

from crm.shell.lab import cluster
from crm.shell.lab.client import ask
from crm.shell.lab.layout import Isolation, LabError, TieBreaker, Timers

FORM_S = 90.0
MOUNT_POINT = "/srv/faults"
DATA_MIB = 64
CONFIGURATION = """\
primitive power stonith:fence_faults params ip={power} ipport={port} pcmk_host_list="{nodes}" op monitor interval=60s
primitive disk ocf:heartbeat:Filesystem params device={device} directory={mount_point} fstype=ext4 \
    op monitor interval=5s timeout=40s op start interval=0 timeout=60s op stop interval=0 timeout=60s
primitive writer ocf:heartbeat:anything params binfile={folder}/writer cmdline_options="{folder}/written {mount_point}/data" \
    pidfile=/run/faults-writer.pid op monitor interval=5s timeout=30s op start interval=0 timeout=40s op stop interval=0 timeout=40s
primitive web ocf:heartbeat:nginx params configfile={folder}/nginx.conf status10url=http://localhost/nginx_status \
    op monitor interval=5s timeout=40s op start interval=0 timeout=60s op stop interval=0 timeout=60s
primitive ip ocf:heartbeat:IPaddr2 params ip={address} cidr_netmask={prefix} op monitor interval=5s timeout=30s
group service disk writer web ip
rsc_defaults resource-stickiness=100 failure-timeout=60s
"""  # noqa: E501
WRITER = """\
#!{python} -SE
# Writes its node and the time of its start, 20 times a second. After another one has begun, it must never write again.
import os, sys, time
log, data = (open(path, "a", buffering=1) for path in sys.argv[1:])
life = f"{{os.uname().nodename}} {{time.monotonic_ns()}}"
while True:
    print(life, file=data)
    print(life, file=log)
    time.sleep(0.05)
"""
WEB = """\
worker_processes 1;
pid /run/nginx-faults.pid;
error_log /run/nginx-faults.log;
events { worker_connections 64; }
http {
  access_log off;
  add_header X-Vigil-Node $hostname;
  server {
    listen 80;
    location /nginx_status { stub_status; }
    location / { return 200 "here\\n"; }
  }
}
"""
SWITCH = """\
#!/bin/bash
# The lab's power switch. It can be slow or refuse: the file "mode" says so.
real={real}
[ $# -gt 0 ] && exec "$real" "$@"
input=$(cat)
case $(sed -n 's/^action=//p' <<<"$input") in
metadata | meta-data) "$real" <<<"$input" | sed 's/fence_vigil_lab/fence_faults/'; exit ;;
off | on | reboot)
    read -r mode seconds <{folder}/mode
    case $mode in
    slow) sleep "$seconds" ;;
    refuse) echo "login failed" >&2; exit 1 ;;
    esac ;;
esac
exec "$real" <<<"$input"
"""


class Site:
    """A lab of whole machines. `folder` holds what its service needs; host and nodes see the same files there."""

    def __init__(self, folder: Path, nodes: int, tie_breaker: TieBreaker, deadtime_ms: int) -> None:
        self.folder = folder
        self.switch("works")
        (folder / "nginx.conf").write_text(WEB, encoding="utf-8")
        real = Path(__file__).resolve().parents[1] / "fencing/plugins/fence_vigil_lab"
        self._program("writer", WRITER.format(python=os.path.realpath(sys.executable)))
        self._program("fence_faults", SWITCH.format(real=real, folder=folder))
        os.environ["VIGIL_FENCE_PATH"] = str(folder)
        timers = Timers(deadtime_ms // 5, deadtime_ms * 3 // 5, deadtime_ms, 3 * deadtime_ms)
        self.lab, _ = cluster.plan(
            "faults",
            nodes=nodes,
            tie_breaker=tie_breaker,
            isolation_wanted=Isolation.MACHINE,
            timers=timers,
            forgetting_disks=True,
        )
        self._loops: list[str] = []

    def _program(self, name: str, text: str) -> None:
        path = self.folder / name
        path.write_text(text, encoding="utf-8")
        path.chmod(0o755)

    def switch(self, mode: str) -> None:
        """Set how the power switch behaves: `works`, `slow SECONDS` or `refuse`."""
        (self.folder / "mode").write_text(f"{mode}\n", encoding="ascii")

    def up(self) -> None:
        """Start the cluster and its service. A power cut loses what a node has not synced."""
        cluster.up(self.lab)
        cluster.wait_for(lambda: cluster.online(self.lab) == set(self.lab.nodes), FORM_S, "the cluster has not formed")
        device = self._disk("data.img", DATA_MIB)
        for node in self.lab.nodes:
            self.run(node, "mkdir", "-p", MOUNT_POINT)
            self.run(node, "sync", "-f", MOUNT_POINT)
        configure(self.lab, CONFIGURATION, device=device, mount_point=MOUNT_POINT, folder=str(self.folder))
        address = self.lab.service_address
        ask(self.lab, "probe-start", address=address, port=self.lab.service_port(), interval_ms=100)

    def _disk(self, name: str, mebibytes: int) -> str:
        path = self.folder / name
        with path.open("wb") as file:
            file.truncate(mebibytes << 20)
        done = subprocess.run(["losetup", "-f", "--show", path], check=True, capture_output=True, text=True)
        self._loops.append(device := done.stdout.strip())
        subprocess.run(["mkfs.ext4", "-q", device], check=True)
        return device

    def down(self) -> None:
        for node in self.lab.nodes:
            with suppress(LabError):
                ask(self.lab, "crash", node=node)
        with suppress(LabError):
            cluster.down(self.lab.name)
        for device in self._loops:
            subprocess.run(["losetup", "-d", device], check=False)

    def run(self, node: str, *command: str) -> tuple[int, str]:
        """Run a command on a node. Return its exit code and everything that it said."""
        try:
            done = cluster.run(self.lab, node, ["timeout", "120", *command], text=True, capture_output=True)
        except LabError as error:
            return 1, str(error)
        return done.returncode, done.stdout + done.stderr

    def processes(self) -> dict[str, int | None]:
        """Return process 1 of each node; None for a node without power."""
        nodes = ask(self.lab, "status")["nodes"]
        return {name: nodes[name]["pid"] if nodes[name]["power"] == "on" else None for name in self.lab.nodes}

    def away_s(self, since: float, until: float) -> float:
        """Return for how long the web server did not answer between two moments, in seconds.

        A client asks ten times a second, so pauses below half a second are not counted.
        """
        answers = ask(self.lab, "probe-report", since=since)["answers"]
        moments = [since, *(at for at, _ in answers if at < until), until]
        return sum(later - earlier for earlier, later in itertools.pairwise(moments) if later - earlier > 0.5)

    def serving(self) -> str:
        """Return the node whose web server answers now; empty if none does."""
        address = self.lab.service_address
        return ask(self.lab, "fetch", address=address, port=self.lab.service_port())["node"] or ""

    def unwell(self) -> str:
        """Return the first problem that remains. Empty if all nodes and the service are healthy."""
        for node in self.lab.nodes:
            status = cluster.status(self.lab, node)
            if status is None:
                return f"the daemon of {node} does not answer"
            away = [each["name"] for each in status["nodes"] if not (each["state"] == "online" and each["crm"])]
            if away or not status["quorum"]["quorate"]:
                return f"{node} sees {', '.join(away) or 'no quorum'}"
            if status["busy"] or status["fencing"]["pending"]:
                return f"{node} sees that the cluster is at work"
            text = self.run(node, "crm", "status")[1]
            if bad := [word for word in ("FAILED", "Stopped", "pending", "UNCLEAN", "standby") if word in text]:
                return f"crm status of {node} says {', '.join(bad)}"
        return "" if self.serving() else "the web server does not answer"

    def attributes(self, node: str) -> dict[str, str] | None:
        """Return the permanent attributes of the first node, as the daemon of `node` has them.

        None when it does not answer.
        """
        status = cluster.status(self.lab, node)
        return dict(status["nodes"][0]["attributes"]) if status else None
