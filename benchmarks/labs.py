"""Helpers for the benchmarks that use a lab."""

import os
import tempfile
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path

from crm.shell.lab import cluster, layout
from crm.shell.lab.client import ask
from crm.shell.lab.layout import Lab

TICKS = os.sysconf("SC_CLK_TCK")
KINDS = {
    "crm.daemon": "crm",
    "crm.daemon.scheduler.worker": "policy worker",
    "messaging": "messaging",
    "crm.daemon.supervisor": "vigild",
    "crm.daemon.remote": "vigil-remote",
}


def own_home() -> Path:
    """Return a new folder for the labs of this benchmark. Let Python keep what it compiles, as an installation does.

    Otherwise every process of the lab compiles the product again, on machines that forbid Python to keep it.
    """
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    os.environ["VIGIL_LAB_HOME"] = folder = tempfile.mkdtemp(prefix="vl", dir="/tmp")
    return Path(folder)


def processes(lab: Lab, nodes: Iterable[str]) -> dict[str, list[int]]:
    """Return the process ids of Vigil on these nodes, by kind."""
    found: dict[str, list[int]] = defaultdict(list)
    for node in nodes:
        for pid in ask(lab, "pids", node=node)["pids"]:
            try:
                words = Path(f"/proc/{pid}/cmdline").read_bytes().decode().split("\0")
                parent = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1]
            except OSError:
                continue  # an agent has ended meanwhile
            kind = KINDS.get(words[words.index("-m") + 1]) if "-m" in words else None
            if kind == "crm" and int(parent) in found["crm"]:
                kind = "policy worker"
            if kind:
                found[kind].append(pid)
    return found


def cpu_s(pids: Iterable[int]) -> tuple[float, float]:
    """Return user and system time: of the processes themselves, and of the agents they have run and waited for."""
    own = agents = 0
    for pid in pids:
        fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
        own += sum(int(value) for value in fields[11:13])
        agents += sum(int(value) for value in fields[13:15])
    return own / TICKS, agents / TICKS


def memory_mib(pid: int, *fields: str) -> float:
    """Return the sum of some lines of a process's smaps_rollup (proc(5)). Default: its PSS."""
    lines = (line.split() for line in Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines())
    return sum(int(words[1]) for words in lines if words[0].rstrip(":") in (fields or ("Pss",))) / 1024


class Usage:
    """CPU time of Vigil on some nodes since this object was made."""

    def __init__(self, lab: Lab, nodes: Iterable[str]) -> None:
        self._pids = processes(lab, nodes)
        self._before = {pid: cpu_s([pid]) for pids in self._pids.values() for pid in pids}

    def __str__(self) -> str:
        """Return one line for each kind of process: each process's own time, or their sum when they are many."""
        lines = []
        agents = 0.0
        for kind, pids in self._pids.items():
            now = {pid: cpu_s([pid]) for pid in pids}
            own = [now[pid][0] - self._before[pid][0] for pid in pids]
            agents += sum(now[pid][1] - self._before[pid][1] for pid in pids if kind != "vigild")
            each = f" ({', '.join(f'{value:.2f}' for value in own)})" if 1 < len(own) < 10 else ""
            lines.append(f"  {kind}: {sum(own):.2f} s of CPU{each}")
        return "\n".join([*lines, f"  agents: {agents:.2f} s of CPU"])


def configure(lab: Lab, template: str, **further: str) -> None:
    """Load a configuration in crmsh's language; {power}, {port}, {nodes}, {address} and {prefix} in it are
    the lab's.
    """
    text = template.format(
        power=lab.power_address,
        port=lab.power_port(),
        nodes=" ".join(lab.nodes),
        address=lab.service_address,
        prefix=layout.PREFIX,
        **further,
    )
    command = [lab.python, "-P", "-m", "crm.shell.main", "configure", "load", "update", "-"]
    done = cluster.run(lab, lab.nodes[0], command, input=text, text=True, capture_output=True)
    if done.returncode:
        raise SystemExit(f"the configuration is refused: {done.stderr}")


def stop_vigil(lab: Lab, limit_s: float) -> None:
    """End Vigil on all nodes, so that something else can take its place."""
    cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), limit_s, "the cluster has not formed")
    for node in lab.nodes:
        ask(lab, "stop-vigild", node=node)
    cluster.wait_for(lambda: not processes(lab, lab.nodes).get("vigild"), limit_s, "vigild does not end")
