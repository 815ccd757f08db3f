"""The actions of `fence_vigil_libvirt`: fences a guest that may run on any of several hosts.

Theory of operation. A host knows only its own guests, so its "off" proves nothing after a migration. This agent runs
`fence_virsh` against all hosts at once. The guest is on if any host says so. It is off only if all hosts say so, twice
in a row, because a migration may slip between the answers of one look.

A host that does not answer may run the guest, so the fencing fails. That also holds if the guest was ended on another
host: that may have been the target of a migration.

A reboot starts the guest only on the host where it ran. A guest that ran nowhere stays off. If each host says that it
has moved away, it runs on a host that is not named, and the fencing fails. It also fails if the guest is only saved or
suspended, or if its process has not ended: `fence_virsh` calls all that "off".
"""

import os
import re
import shutil
import sys
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Final

from agents.common.process import programs
from fencing.agent_options import read_options
from fencing.moved_guests import asking_why

NAME: Final = "fence_vigil_libvirt"
OK, FAILED, IS_OFF = 0, 1, 2
HOST_TIMEOUT_S: Final = 18
MAX_LOOKS: Final = 4
MAX_PORT: Final = 65_535
ACTIONS: Final = ("on", "off", "reboot", "status", "monitor", "metadata")
OWN: Final = {
    "action": ("string", "Fencing action"),
    "hosts": ("string", "All hosts on which the guest may run, separated by commas. Each may have a :PORT"),
    "host_timeout": ("integer", f"Seconds for each answer of a host; default: {HOST_TIMEOUT_S}"),
}
PASSED_ON: Final = {
    "string": "plug username password password_script identity_file ssh_options ssh_path sudo_path command_prompt",
    "boolean": "use_sudo inet4_only inet6_only verbose",
    "second": "login_timeout shell_timeout power_timeout power_wait",
}
"""The parameters of `fence_virsh` that hold for all hosts, by type."""
_HOST: Final = re.compile(r"(?:\[(?P<six>[0-9a-fA-F:.]+)\]|(?P<name>\w[\w.-]*))(?::(?P<port>\d{1,5}))?", re.ASCII)


@dataclass(frozen=True, slots=True)
class Answer:
    """The exit code of `fence_virsh`, and its last words."""

    code: int
    text: str = ""


Run = Callable[[Mapping[str, str], int], Answer]
"""Function that runs `fence_virsh` with these options, within a time in seconds."""


class HostError(Exception):
    """Raised if the hosts cannot do or prove what is asked."""


def addresses(hosts: str) -> dict[str, dict[str, str]]:
    """Return the options of `fence_virsh` for each host of a list. Raise ValueError with the expected form."""
    found = {}
    for word in hosts.split(","):
        host = _HOST.fullmatch(word.strip())
        if host is None or not 0 < int(host["port"] or 1) <= MAX_PORT:
            raise ValueError(f"hosts has {word!r}; expected names or addresses with commas, such as host1,host2:2222")
        found[host[0]] = {"ip": host["six"] or host["name"], **({"ipport": host["port"]} if host["port"] else {})}
    return found


def run_fence_virsh(options: Mapping[str, str], limit_s: int) -> Answer:
    program = shutil.which("fence_virsh", path=f"{os.environ.get('PATH', '')}:/usr/sbin")
    if program is None:
        raise HostError("fence_virsh is not installed; it is in the package fence-agents or fence-agents-virsh")
    text = "".join(f"{name}={value}\n" for name, value in options.items())
    try:
        ended = programs.run([program], text=text, limit_s=limit_s)
    except programs.Overdue:
        return Answer(FAILED, f"no answer within {limit_s} s")
    said = [line for line in ended.stderr.splitlines() if line.strip() and "use '-h'" not in line]
    return Answer(ended.returncode, said[-1].rpartition("ERROR: ")[2] if said else "")


class Guest:
    """One guest on its hosts."""

    def __init__(self, options: Mapping[str, str], run: Run) -> None:
        limit = options.get("host_timeout") or str(HOST_TIMEOUT_S)
        if not limit.isdecimal() or not int(limit):
            raise ValueError(f"host_timeout is {limit!r}; expected a number of seconds")
        self._limit_s = int(limit)
        self._hosts = addresses(options.get("hosts", ""))
        self._shared = {
            name: options[name] for names in PASSED_ON.values() for name in names.split() if name in options
        }
        self._run = run

    def monitor(self) -> None:
        _expect(self._on_each(list(self._hosts), "monitor"), OK)

    def is_on(self) -> bool:
        states = self._look()
        if not _running(states):
            _expect(states, IS_OFF)
        return bool(_running(states))

    def end(self) -> list[str]:
        """End the guest wherever it runs. Return these hosts."""
        ran: list[str] = []
        for look in range(MAX_LOOKS):
            states = self._look()
            running = _running(states)
            _expect(self._on_each(running, "off", missing_as_off="1") | _others(states), OK)
            if look and not running:
                ran = list(dict.fromkeys(ran))
                self._confirm_end(ran or list(self._hosts))
                return ran
            ran += running
        raise HostError(f"the guest is started again and again, on {ran[-1]}")

    def start(self, hosts: Sequence[str] = ()) -> None:
        """Start the guest on the first of these hosts that has its definition; by default of all hosts."""
        states = self._on_each(hosts or list(self._hosts), "status")
        defined = [host for host, answer in states.items() if answer.code == IS_OFF]
        if not defined and not _running(states):
            raise HostError(f"the guest is not defined on {', '.join(states)}")
        _expect(self._on_each([] if _running(states) else defined[:1], "on"), OK)

    def _confirm_end(self, hosts: Sequence[str]) -> None:
        """Raise HostError unless libvirt's reasons show that the guest has ended."""
        states = self._on_each(hosts, "status", **asking_why(self._shared), missing_as_off="1")
        if unsure := ", ".join(_others(states)):
            raise HostError(f"the host {unsure} does not confirm that the guest has ended; see virsh domstate --reason")
        if len(_running(states)) == len(states):
            raise HostError(f"the guest has moved to another host than {', '.join(hosts)}")

    def _look(self) -> dict[str, Answer]:
        # A migration may remove the definition from the former host.
        return self._on_each(list(self._hosts), "status", missing_as_off="1")

    def _on_each(self, hosts: Sequence[str], action: str, **more: str) -> dict[str, Answer]:
        def ask(host: str) -> Answer:
            return self._run({**self._shared, **self._hosts[host], **more, "action": action}, self._limit_s)

        with ThreadPoolExecutor(len(hosts) or 1) as threads:
            return dict(zip(hosts, threads.map(ask, hosts), strict=True))


def _running(states: Mapping[str, Answer]) -> list[str]:
    return [host for host, answer in states.items() if answer.code == OK]


def _others(states: Mapping[str, Answer]) -> dict[str, Answer]:
    """Return the answers that are neither "on" nor "off"."""
    return {host: answer for host, answer in states.items() if answer.code not in (OK, IS_OFF)}


def _expect(answers: Mapping[str, Answer], code: int) -> None:
    failed = [
        f"{host}: {each.text or f'exit status {each.code}'}" for host, each in answers.items() if each.code != code
    ]
    if failed:
        raise HostError(f"failed on the host {'; '.join(failed)}")


def main(arguments: Sequence[str]) -> int:
    """Run the agent, and return its exit code."""
    try:
        return act(read_options(arguments, sys.stdin))
    except (HostError, ValueError) as error:
        sys.stderr.write(f"{NAME}: {error}\n")
    return FAILED


def act(options: Mapping[str, str], run: Run = run_fence_virsh) -> int:
    """Carry out an action, and return the exit code. Raise ValueError for wrong options, and HostError."""
    action = (options.get("action") or "reboot").replace("meta-data", "metadata")
    if action not in ACTIONS:
        raise ValueError(f"unknown action {action!r}; expected one of {', '.join(ACTIONS)}")
    if action == "metadata":
        sys.stdout.write(_metadata())
        return OK
    guest = Guest(options, run)
    if action == "monitor":
        guest.monitor()
    elif not options.get("plug"):
        raise ValueError("plug is missing; expected the name of the guest")
    elif action == "status":
        return OK if guest.is_on() else IS_OFF
    elif action == "on":
        if not guest.is_on():
            guest.start()
    elif (ran := guest.end()) and action == "reboot":
        try:
            guest.start(ran)
        except HostError as error:  # The guest is fenced all the same.
            sys.stderr.write(f"{NAME}: the guest stays off: {error}\n")
    return OK


def _metadata() -> str:
    passed = {name: (kind, "As for fence_virsh") for kind, names in PASSED_ON.items() for name in names.split()}
    parameters = "".join(
        f'<parameter name="{name}" unique="0" required="{int(name in ("hosts", "username"))}">'
        f'<getopt mixed="--{name}=[{kind}]"/><content type="{kind}"/><shortdesc lang="en">{text}</shortdesc>'
        "</parameter>\n"
        for name, (kind, text) in (OWN | passed).items()
    )
    actions = "".join(f'<action name="{name}"/>' for name in ACTIONS)
    return (
        '<?xml version="1.0" ?>\n'
        f'<resource-agent name="{NAME}" shortdesc="Guest of libvirt that may run on several hosts">\n'
        "<longdesc>Asks all hosts by fence_virsh, and ends the guest wherever it runs. "
        "crm fencing setup configures and tests it.</longdesc>\n"
        f"<parameters>\n{parameters}</parameters>\n<actions>{actions}</actions>\n</resource-agent>\n"
    )
