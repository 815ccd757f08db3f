"""Reports the routes and rules of ocf:vigil:Addresses that the kernel refuses.

Each monitor of that agent offers all of them to the kernel again, and keeps the refusals in a file. They are no failure
of the resource, because that would take the addresses from each node in turn.
"""

from pathlib import Path

from agents.checks.problem import HostProblem, Unmet


def refused(rsctmp: Path, resource: str) -> list[HostProblem]:
    """Return an obstacle if the last monitor has met refusals. Raise OSError."""
    try:
        lines = (rsctmp / f"Addresses-{resource}.warned").read_text(encoding="utf-8", errors="replace").splitlines()
    except FileNotFoundError:
        return []
    more = f" (and {len(lines) - 1} more)" * (len(lines) > 1)
    remedy = "bring up the network that it needs, or correct the parameter routes or rules"
    return [
        HostProblem(Unmet.BAD_SETTING, f"the kernel refuses {each.rstrip('.')}{more}", remedy) for each in lines[:1]
    ]
