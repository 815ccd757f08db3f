"""Explains failures of agents: `hint` returns the probable cause or the remedy.

Theory of operation. The history has the agent's answer, but seldom the cause. Most puzzling failures come from a few
mistakes with a typical answer: a `monitor` that returns 1 for "stopped", an init script without `status`, a timeout
that is too short, a file saved on Windows. `RULES` are tried in their order, and the first sentence is the hint. A rule
only answers if its mistake is likely, because a wrong hint is worse than none.

An exit reason may quote an application's log, so anybody may have written it. No hint advises to change an owner or to
delete a file, and each word that it takes from the reason into a command is quoted.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Final

from agents.common.foreign_text import command_line
from agents.runner.diagnosis.agent_output import names_failure
from agents.runner.diagnosis.ports import port_in
from agents.types import ExecStatus, OcfCode, Standard

_FULL: Final = re.compile(r"the disk of (/\S*) is full")
"""The text of `agents.runner.diagnosis.full_disk`."""
_ADVISES: Final = re.compile(r"the agent advises (\d[\d.]*) s")
_ERROR_FIRST: Final = re.compile(r"(.+) \(\w+ did not end within [^()]+\)", re.DOTALL)
"""Exit reason of an operation that timed out after its program had reported an error. The error comes first."""
_LINE_OF_FILE: Final = re.compile(
    r"""\bline\ (?P<line>\d+)\ (?:of|in)\ (?:file\ )?["']?(?P<path>/(?!/)[^\s"':;,()\[\]]+)
    |(?<![\w/])(?P<path2>/(?!/)[^\s"':;,()\[\]]+)["']?(?::|,?\ (?:at\ |on\ )?\(?line\ )(?P<line2>\d+)\b""",
    re.IGNORECASE | re.VERBOSE,
)
"""Line number and path of a file in a server's error about its configuration."""
_OF_PACKAGES: Final = ("/usr/", "/lib", "/bin/", "/sbin/", "/etc/init.d/", "/dev/", "/run/")
"""Folders of programs, agents and devices. An error in them is no mistake in the configuration."""
_SIGNALS: Final = {
    6: "it aborted itself: a bug of the program, or broken data",
    9: "something killed it; was the node out of memory? (journalctl -k | grep -i oom)",
    11: "a program crashed (segmentation fault)",
}
_UNSET: Final = re.compile(r"OCF_RESKEY_(\w+)")
SHORT_LIFE: Final = "it ended soon after its start"
"""Beginning of the exit reason that the executor writes for a service that ended soon after its start."""
_SYSTEM: Final = {
    "address already in use": "another program has {port} (ss -tulpn shows which): stop it",
    "no space left on device": "the disk is full: make room on it (df -h{folder} shows it)",
    "disk quota exceeded": "the quota of the service's user is used up: make room, or raise it",
    "read-only file system": (
        "the file system is read-only (findmnt{folder} shows it): after an error of the disk (dmesg), "
        "check it with fsck"
    ),
    "too many open files": "raise the limit of open files (ulimit -n) for the service",
    "cannot assign requested address": (
        "this machine does not have the address: compare it with the output of ip address, and names with /etc/hosts"
    ),
    "certificate has expired": "renew the certificate (openssl x509 -noout -enddate -in FILE shows its end)",
    "certificate is not yet valid": "compare the clocks (date): the certificate is from the future",
    "name or service not known": "a host name cannot be resolved: check it, and /etc/resolv.conf",
    "temporary failure in name resolution": "no name server answers: check /etc/resolv.conf and the network",
    "could not resolve host": "a host name cannot be resolved: check it, and /etc/resolv.conf",
    "permission denied": "the user of the service may not use{file}: compare owner and mode{listing}",
    "no route to host": "the other machine does not answer: check its address, its power, and the network (ip route)",
    "network is unreachable": "no route leads there: check the interfaces and routes (ip address, ip route)",
    "connection refused": (
        "the other machine answers, and nothing listens on the port: check the port, and start the program there"
    ),
}
"""Errors of the system, and what to do about each. `{folder}`, `{file}` and `{port}` come from the message."""
_PACKAGES: Final[Mapping[tuple[str, str], str]] = {
    (Standard.OCF, "heartbeat"): "resource-agents",
    (Standard.OCF, "pacemaker"): "pacemaker-resource-agents",
    (Standard.OCF, "linbit"): "drbd-utils",
    (Standard.STONITH, ""): "fence-agents",
}
"""Debian's packages of agents, by class and provider."""
_PROGRAM: Final = re.compile(
    r"\b(?:commands?|binary|binaries|utility|executable|programs?|package|not installed|in \$?PATH)\b|/s?bin/",
    re.IGNORECASE,
)
"""Words in an exit reason that mean that a program is missing."""
_ABSENT: Final = re.compile(r"\b(?:not?|missing|without)\b|n't\b", re.IGNORECASE)
_PATH: Final = re.compile(r"(?<![\w/])/[\w.@:+-]+(?:/[\w.@:+-]+)+")
_SHELL_SYNTAX: Final = re.compile(r"syntax error|unexpected|unterminated", re.IGNORECASE)


@dataclass(frozen=True, slots=True)
class Failure:
    """Failed operation from an `lrm_rsc_op` of the status section. `expected`: the exit code that was expected."""

    standard: str
    type: str
    action: str
    interval_ms: int = 0
    rc: int = int(OcfCode.UNKNOWN_ERROR)
    status: int = int(ExecStatus.DONE)
    reason: str = ""
    expected: int = int(OcfCode.OK)
    resource: str = "RESOURCE"
    provider: str = ""

    @property
    def probe(self) -> bool:
        return self.action == "monitor" and not self.interval_ms

    @property
    def script(self) -> bool:
        return self.standard in (Standard.LSB, Standard.SERVICE)


def package_of(standard: str, provider: str) -> str:
    """Return Debian's package of the agents of a class and provider; "" if unknown."""
    return _PACKAGES.get((standard, provider), "")


class GeneralHint(str):
    """A hint that adds nothing to the agent's message. A caller may know a better one."""

    __slots__ = ()


def of_entry(resource: Mapping[str, str], entry: Mapping[str, str]) -> Failure:
    """Return the failure from the attributes of `lrm_resource` and `lrm_rsc_op`."""
    key = entry.get("transition-key", "").split(":")
    return Failure(
        standard=resource.get("class", ""),
        type=resource.get("type", ""),
        provider=resource.get("provider", ""),
        action=entry.get("operation", ""),
        interval_ms=_number(entry.get("interval"), 0),
        rc=_number(entry.get("rc-code"), int(OcfCode.UNKNOWN_ERROR)),
        status=_number(entry.get("op-status"), int(ExecStatus.DONE)),
        reason=entry.get("exit-reason", ""),
        expected=_number(key[2] if len(key) > 2 else None, int(OcfCode.OK)),
        resource=resource.get("id", "RESOURCE").partition(":")[0],
    )


def hint(failure: Failure) -> str:
    """Return one sentence with the probable cause or the remedy; empty if there is nothing to add."""
    for rule in RULES:
        sentence = rule(failure)
        if sentence:
            return sentence
    return ""


def _too_little_time(failure: Failure) -> str:
    if failure.status != ExecStatus.TIMEOUT:
        return ""
    if reported_error(failure.reason):
        # More time does not help. After a failed stop, `_left_over` has the advice.
        if failure.action == "stop":
            return ""
        return GeneralHint(f"repair what it reports, then: crm resource cleanup {failure.resource}")
    advised = _ADVISES.search(failure.reason)
    if advised is not None:
        command = f"crm configure set {failure.resource}.{failure.action}.timeout {advised.group(1)}s"
        return f"give it the time that its agent advises: {command}"
    if failure.standard == Standard.SYSTEMD:
        return f"{command_line(('systemctl', 'status', failure.type))} shows what it is waiting for"
    return f"crm resource trace {failure.resource} {failure.action} shows where it hangs"


def reported_error(reason: str) -> str:
    """Return the error that a program reported before its operation timed out, or "" if it reported none."""
    found = _ERROR_FIRST.fullmatch(reason)
    return found[1] if found and names_failure(found[1]) else ""


def _configuration(failure: Failure) -> str:
    """Return the advice to correct a line of a configuration file, if the exit reason names one."""
    found = _LINE_OF_FILE.search(failure.reason)
    if found is None:
        return ""
    path, line = found["path"] or found["path2"], found["line"] or found["line2"]
    if path.startswith(_OF_PACKAGES):
        return ""
    return f"correct line {line} of {path}, then: crm resource cleanup {failure.resource}"


def _not_here(failure: Failure) -> str:
    promoted = failure.rc == OcfCode.FAILED_PROMOTED and failure.status == ExecStatus.NOT_INSTALLED
    if (
        failure.rc != OcfCode.NOT_INSTALLED and not promoted
    ):  # With this code, a stop reports that the instance is still promoted.
        return ""
    if "as on Windows" in failure.reason:
        return "save it with Unix line ends: sed -i 's/\\r$//' FILE"
    if "systemd does not run" in failure.reason or "systemctl is not" in failure.reason:
        return "use an ocf: or lsb: agent there, or keep the resource on nodes with systemd"
    if failure.status == ExecStatus.NOT_INSTALLED:
        package = _PACKAGES.get((failure.standard, failure.provider))
        what = f" (Debian: apt install --reinstall {package})" if package else ""
        return (
            f"install the package that has the agent {failure.type}{what}, then: "
            f"crm resource cleanup {failure.resource}"
        )
    return f"{_missing(failure.reason)}, then: crm resource cleanup {failure.resource}"


def _missing(reason: str) -> str:
    """Return the advice for exit code 5, which only means that the agent cannot work on this node."""
    if _PROGRAM.search(reason):
        return "install the program that the agent needs"
    path = _PATH.search(reason) if _ABSENT.search(reason) else None
    if path is not None and path[0].startswith("/dev/"):
        return f"{path[0].rstrip('.')} is missing there: connect the disk, or correct the parameter that names it"
    if path is not None:
        return f"{path[0].rstrip('.')} is missing there: create it, or correct the parameter that names it"
    return "a program, a file or a device that the agent needs is missing there: provide it"


def _not_executable(failure: Failure) -> str:
    unusable = failure.rc == OcfCode.INSUFFICIENT_PRIV and failure.status == ExecStatus.ERROR
    return "make it executable: chmod 755" if unusable else ""


def _no_secret(failure: Failure) -> str:
    if failure.status != ExecStatus.NO_SECRETS:
        return ""
    return f"type cibsecret sync on a node that has the secret, then: crm resource cleanup {failure.resource}"


def _signal(failure: Failure) -> str:
    match = re.search(r"ended by signal (\d+)", failure.reason)
    return "" if match is None else _SIGNALS.get(int(match.group(1)), "")


def _shell(failure: Failure) -> str:
    """Explain exit codes that come from the shell, not from the agent."""
    if failure.status != ExecStatus.DONE or failure.standard not in (Standard.OCF, Standard.LSB, Standard.SERVICE):
        return ""
    if failure.rc == 2 and _SHELL_SYNTAX.search(failure.reason):
        return "the shell does not understand the agent: check it with sh -n"
    return {
        126: "a program that the agent calls is not executable",
        127: "a program that the agent calls is not installed",
    }.get(failure.rc, "")


def _init_script(failure: Failure) -> str:
    if not failure.script or failure.action != "monitor" or failure.status != ExecStatus.DONE:
        return ""
    if failure.interval_ms and failure.rc == OcfCode.NOT_RUNNING:
        return (
            f"if it does run, /etc/init.d/{failure.type} has no proper status: "
            "it must answer 0 while the service runs, 3 when it is stopped"
        )
    return "" if failure.rc == 0 else f"/etc/init.d/{failure.type} status must answer 0 or 3"


def _wrong_answer(failure: Failure) -> str:
    """Explain an exit code that authors of agents often get wrong."""
    if failure.standard != Standard.OCF or failure.status != ExecStatus.DONE:
        return ""
    if failure.probe and failure.rc == OcfCode.UNKNOWN_ERROR:
        return "the probe returned 1; where the service is stopped, monitor must return 7"
    if failure.action == "stop" and failure.rc == OcfCode.NOT_RUNNING:
        return "stop must return 0 when the service is stopped already"
    if failure.action == "start" and failure.rc == OcfCode.NOT_RUNNING:
        return "start must wait until monitor returns 0, or return 1"
    if failure.rc == OcfCode.UNIMPLEMENT_FEATURE:
        return f"the agent has no action {failure.action}, or one that it needs is missing"
    if failure.expected == OcfCode.RUNNING_PROMOTED and failure.rc == OcfCode.OK:
        return "it was promoted, and monitor says unpromoted: a promoted instance must return 8"
    if failure.expected == OcfCode.OK and failure.rc == OcfCode.RUNNING_PROMOTED:
        return "it is promoted though the cluster did not promote it"
    return ""


def _unset(failure: Failure) -> str:
    """Return the advice for a parameter that is not set, and for which the agent has no default.

    The defaults in the meta-data are only for people; the agent itself must apply them.
    """
    name = _UNSET.search(failure.reason) if failure.standard == Standard.OCF else None
    if name is None:
        return ""
    return f"the agent has no default for {name[1]}: crm resource param {failure.resource} set {name[1]} VALUE"


def _system(failure: Failure) -> str:
    reason = failure.reason.lower()
    words, advice = next(((words, advice) for words, advice in _SYSTEM.items() if words in reason), ("", ""))
    if not advice:
        return ""
    # Programs name the file right before the error.
    place = reason.index(words)
    paths = [each for each in _PATH.finditer(failure.reason) if not _PROGRAM.search(each[0])]
    found = max((each for each in paths if each.start() < place), key=re.Match.start, default=next(iter(paths), None))
    path = found[0].rstrip(".:") if found is not None else ""
    port = port_in(failure.reason)
    return advice.format(
        port=f"port {port}" if port else "the port",
        folder=f" {command_line([path.rpartition('/')[0]])}" if path else "",
        file=f" {path}" if path else " a file",
        listing=f" ({command_line(('ls', '-l', path))})" if path else "",
    )


def _full_disk(failure: Failure) -> str:
    found = _FULL.search(failure.reason)
    if found is None:
        return ""
    folder, sizes = found[1], command_line(("du", "-xh", "--max-depth=2", found[1]))
    return (
        f"make room on {folder} ({sizes} | sort -h shows the largest folders), then: "
        f"crm resource cleanup {failure.resource}"
    )


_MOUNT_MISSING: Final = re.compile(r"(/\S+) is not mounted, although")


def _not_mounted(failure: Failure) -> str:
    """Return the advice for a file system that is not mounted.

    If a resource of the cluster mounts it, nobody may mount it by hand: another node may use it.
    """
    found = _MOUNT_MISSING.search(failure.reason)
    if found is None:
        return ""
    mount = command_line(("mount", found[1]))
    return f"unless a resource of the cluster mounts it, {mount}, then: crm resource cleanup {failure.resource}"


_REFUSED: Final = re.compile(
    r"(?P<path>/\S+) is not (?:writable|readable|accessible|owned) by (?:user )?(?P<user>[\w-]+)", re.IGNORECASE
)


def _not_theirs(failure: Failure) -> str:
    found = _REFUSED.search(failure.reason)
    if found is None:
        return ""
    path, user = found["path"], found["user"]
    return (
        f"if {path} belongs to this service, give the user {user} the right to use it "
        f"({command_line(('namei', '-l', path))} shows the rights), then: crm resource cleanup {failure.resource}"
    )


def _no_network(failure: Failure) -> str:
    """Return the advice for an IP address that fits none of the node's networks."""
    if "unable to find nic" not in failure.reason.lower():
        return ""
    return (
        f"no network there fits its address and netmask (ip address shows the networks); if one is wrong: "
        f"crm resource param {failure.resource} set ip ADDRESS"
    )


def _short_life(failure: Failure) -> str:
    if failure.standard != Standard.OCF or not failure.reason.startswith(SHORT_LIFE):
        return ""
    return "start must not return 0 before the service can be used; why it ended is in the log of the service"


def _left_over(failure: Failure) -> str:
    """Return the advice for a failed stop. If the node was not fenced for it, the resource is blocked."""
    if failure.action != "stop" or failure.standard == Standard.STONITH:
        return ""
    return f"make sure that nothing of it runs there any more, then: crm resource cleanup {failure.resource}"


def _silent(failure: Failure) -> str:
    if failure.standard != Standard.OCF or failure.reason or failure.action == "monitor":
        return ""
    return f"the agent does not say why: crm resource trace {failure.resource} {failure.action} shows each of its steps"


def _wrong_parameters(failure: Failure) -> str:
    if failure.rc not in (OcfCode.INVALID_PARAM, OcfCode.NOT_CONFIGURED) or failure.standard != Standard.OCF:
        return ""
    return f"crm_resource --validate -r {failure.resource} checks its parameters on this node"


def _unit(failure: Failure) -> str:
    if failure.standard != Standard.SYSTEMD or failure.rc != OcfCode.UNKNOWN_ERROR:
        return ""
    return f"{command_line(('journalctl', '-u', failure.type))} says more"


def _not_in_image(failure: Failure) -> str:
    if failure.type not in ("podman", "docker") or not re.search(
        "not found|no such file", failure.reason, re.IGNORECASE
    ):
        return ""
    if "vigil-remote" in failure.reason:
        return "the image lacks vigil-remote, which a bundle with a resource inside needs: install Vigil in it"
    if "/bin/true" in failure.reason:
        return "the image lacks /bin/true, with which this agent monitors: add it, or use crm protect --container"
    return ""


RULES: Final[tuple[Callable[[Failure], str], ...]] = (
    _no_secret,
    # An error of the system explains a timeout, too: more time does not help then.
    *(
        _full_disk,
        _not_mounted,
        _not_in_image,
        _not_theirs,
        _no_network,
        _system,
        _configuration,
        _too_little_time,
        _not_here,
        _not_executable,
        _signal,
        _shell,
    ),
    *(_unset, _init_script, _wrong_answer, _short_life, _wrong_parameters, _unit, _left_over, _silent),
)


def _number(text: str | None, default: int) -> int:
    return int(text) if text is not None and text.isascii() and text.isdigit() else default
