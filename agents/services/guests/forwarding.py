"""Finds the published ports of a container that ufw keeps closed.

podman forwards a published port to the container's own address, and permits only the packets that come from there. ufw
drops all other forwarded packets by default, whatever `ufw allow` says. A spare has no container at which to try that,
so its rules are read. Any rule that may admit the packets counts as doing so.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import Final

from agents.checks.problem import HostProblem, Unmet
from agents.sdk.errors import AgentFailure
from agents.services.guests import run_line
from agents.services.guests.programs import call

_NOT_FOR_CLIENTS: Final = re.compile(r"--ctstate RELATED,ESTABLISHED|-p (icmp|udp)|-[io] (docker|br-|virbr)")
_USUAL_NETWORK, _OWN_NETWORKS = "10.88.0.0/16", "10.89.0.0/16"
"""The defaults of containers.conf(5)."""


def closed_ports(options: Sequence[run_line.Option]) -> list[HostProblem]:
    with suppress(AgentFailure):  # Without iptables there is no ufw.
        return list(judge(call("iptables", "-S"), options)) if run_line.tcp_ports(options) else []
    return []


def judge(rules: str, options: Sequence[run_line.Option]) -> Iterator[HostProblem]:
    """`rules`: the output of `iptables -S`."""
    networks = [value for name, value in options if name in ("network", "net") and value not in ("bridge", "podman")]
    is_bridged = not any(re.match(r"(host|none|slirp4netns|pasta|ns|container)\b", each) for each in networks)
    if not is_bridged or "-P FORWARD DROP" not in rules or "-A FORWARD -j ufw-" not in rules:
        return
    accepting = re.findall(r"(?m)^-A (?:FORWARD|ufw-[\w-]*forward) (.*)-j (?:ACCEPT|ufw-user-limit-accept)", rules)
    published = (value.removesuffix("/tcp") for name, value in options if name == "publish")
    inside = {each.rpartition(":")[2] for each in published if not each.startswith(("127.", "["))}
    for port in sorted(int(each) for each in inside if each.isdecimal()):
        if not any(_may_admit(each, port) for each in accepting):
            command = f"ufw route allow proto tcp to {_OWN_NETWORKS if networks else _USUAL_NETWORK} port {port}"
            cause = f"ufw drops the packets for port {port} of the container"
            yield HostProblem(Unmet.HOST_UNFIT, cause, "to admit them", command, item=f"ufw:{port}")


def _may_admit(rule: str, port: int) -> bool:
    ranges = [each.split(":") for listed in re.findall(r"--dports? ([\d,:]+)", rule) for each in listed.split(",")]
    has_port = not ranges or any(int(each[0]) <= port <= int(each[-1]) for each in ranges)
    return has_port and not _NOT_FOR_CLIENTS.search(rule)
