"""ocf:vigil:Director: a load balancer whose real servers are checked."""

import re
import shlex
import signal
import sys
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from agents.common.code_root import CODE_ROOT
from agents.common.linux import presence
from agents.common.process import imports
from agents.common.process.waiting import poll
from agents.network.director import kernel
from agents.network.director.balancer import DAMAGED, Balancer, Plan, differing
from agents.network.director.checks import Check, Kind, dns_query, status_codes
from agents.network.director.model import PROTOCOLS, SCHEDULERS, Forward, Real, Service, Wrong, endpoint, servers
from agents.network.director.report import STALE_S, Report, is_stale
from agents.sdk import Agent, AgentFailure, Daemon, Misconfigured, NotInstalled, NotPermitted, State, parameter
from agents.sdk.parameters import Seconds

PROGRAM = "import sys; sys.path.insert(0, {!r}); from agents.network.director.agent import balance; sys.exit(balance())"
REPAIR_S: Final = 5.0
"""A monitor gives the balancer this time to repair its table."""
LOOK_S: Final = 0.1


class Director(Agent):
    """Spreads the connections to a virtual address over real servers that work.

    It works like keepalived's virtual_server and ldirectord: each server is checked, a failed one gets no new
    connections until it answers again, and a sorry server answers when none is left. The virtual address itself is
    another resource (IPaddr), in a group with this one. With method=dr the servers need ocf:vigil:RealServer.

    It uses IPVS where the kernel has it, and nftables otherwise.
    """

    interval = 10
    virtual: str = parameter(
        "The virtual address and port, such as 192.0.2.10:80 or [2001:db8::10]:80; or several, separated by blanks",
        unique=True,
    )
    real_servers: str = parameter(
        "The real servers, separated by blanks: address, :port where it differs, =weight where it is not 1. "
        "10.0.0.11 10.0.0.12:8080=3",
        reloadable=True,
    )
    protocol: str = parameter("tcp, udp or sctp", default="tcp", choices=PROTOCOLS)
    scheduler: str = parameter(
        "The scheduler that chooses a server for each connection: rr, wrr, lc, wlc, sh, dh and the others of IPVS",
        default="wlc",
        choices=SCHEDULERS,
    )
    method: str = parameter(
        "How packets reach a server: nat, dr (direct routing) or tun", default="nat", choices=tuple(Forward)
    )
    persistence: Seconds = parameter("How long a client stays with its server. 0: not at all", default=Seconds(0))
    sorry_server: str = parameter(
        "The server that answers when no real server is left, as address or address:port", default="", reloadable=True
    )
    masquerade: bool = parameter(
        "With nftables and nat: servers see this machine's address, and need no route back through it", default=True
    )
    nic: str = parameter("With nftables and dr: the interface on which clients and servers are", default="")
    check: str = parameter("How servers are checked", default="tcp", choices=tuple(Kind), reloadable=True)
    check_port: int = parameter(
        "The port that is checked. 0: that of the service", default=0, least=0, most=65535, reloadable=True
    )
    check_path: str = parameter(
        "With http and https: the path to request. With dns: the name, and the type of the record if it is not SOA",
        default="/",
        reloadable=True,
    )
    check_host: str = parameter("With http and https: the name that is asked for", default="", reloadable=True)
    check_status: str = parameter(
        "With http and https: the codes that are good, such as 200-299 304. Without it, all below 400",
        default="",
        reloadable=True,
    )
    check_text: str = parameter(
        "With http, https and udp: a regular expression that the answer must match", default="", reloadable=True
    )
    check_digest: str = parameter(
        "With http and https: the MD5 or SHA-256 of the right answer", default="", reloadable=True
    )
    check_script: str = parameter(
        "With script: a command that gets address and port, and ends with 0 when the server is well",
        default="",
        reloadable=True,
    )
    check_weight: bool = parameter(
        "With script: exit codes 2 to 255 mean that the server is well, and set its weight to 0 to 253",
        default=False,
        reloadable=True,
    )
    check_interval: Seconds = parameter("Time between two checks of a server", default=Seconds(5), reloadable=True)
    check_timeout: Seconds = parameter("How long a check may take", default=Seconds(3), reloadable=True)
    check_retries: int = parameter(
        "Failures that are forgiven before a server is out", default=1, least=0, reloadable=True
    )
    check_retry_delay: Seconds = parameter(
        "Time between a failed check and the next", default=Seconds(1), reloadable=True
    )
    check_rise: int = parameter(
        "Checks that must go well before a server is in again", default=1, least=1, reloadable=True
    )
    checks: str = parameter(
        'Checks of single servers, separated by semicolons: "10.0.0.11 check=http check_path=/a; '
        '10.0.0.12:8080 check=ping". Settings that an entry leaves out have their defaults. '
        "All entries of a server must succeed",
        default="",
        reloadable=True,
    )
    notify: str = parameter(
        "A command that runs when a server fails or works again, with up or down, the server and the reason",
        default="",
        reloadable=True,
    )
    backend: str = parameter(
        "ipvs, nft, or auto: IPVS where the kernel has it", default="auto", choices=("auto", "ipvs", "nft")
    )

    @property
    def state_file(self) -> Path:
        return self.file("state")

    def plan(self) -> Plan:
        """Read all parameters. Raise Misconfigured if they do not fit together."""
        try:
            virtual = [endpoint(word) for word in self.virtual.replace(",", " ").split()]
            address, port = virtual[0]
            version = 6 if ":" in address else 4
            if any((":" in other) != (version == 6) for other, _ in virtual):
                raise Wrong("virtual has addresses of both IP versions, expected one Director for each")
            reals = servers(self.real_servers, port, version)
            sorry = servers(self.sorry_server, port, version)
            checks = self._checks(reals, port, version)
        except Wrong as error:
            raise Misconfigured(str(error)) from None
        if not reals:
            raise Misconfigured("real_servers names nobody")
        other = next((real for real in (*reals, *sorry) if real.port != port), None)
        if self.method != Forward.NAT and other is not None:
            raise Misconfigured(
                f"{other.name}: with method={self.method} packets keep their port {port}; use method=nat, "
                f"or check_port if only the check is there"
            )
        service = Service(
            name=self.instance,
            address=address,
            port=port,
            reals=reals,
            protocol=self.protocol,
            scheduler=self.scheduler,
            forward=Forward(self.method),
            persistence_s=round(self.persistence),
            sorry=Real(sorry[0].address, sorry[0].port) if sorry else None,
            masquerade=self.masquerade,
            nic=self.nic,
        )
        services = tuple(
            replace(service, name=f"{self.instance}_{number}" if number else self.instance, address=other, port=own)
            for number, (other, own) in enumerate(virtual)
        )
        return Plan(services, checks, self.notify)

    def _checks(self, reals: tuple[Real, ...], port: int, version: int) -> dict[Real, tuple[Check, ...]]:
        """Return the checks of each server. Raise Wrong if an entry of `checks` is invalid."""
        known = {
            each.name: each for each in self.parameters() if each.name.startswith("check") and each.name != "checks"
        }
        own: dict[Real, list[Check]] = {}
        for where, *words in _entries(self.checks):
            address, number = endpoint(where, port)
            real = next((real for real in reals if (real.address, real.port) == (address, number)), None)
            if real is None:
                raise Wrong(f"checks: {where!r} is none of the real servers")
            given = dict(word.partition("=")[::2] for word in words)
            if not known.keys() >= given.keys():
                unknown = next(name for name in given if name not in known)
                raise Wrong(f"checks: {unknown!r} is unknown, expected {', '.join(known)}")
            values = {name: each.parse(given.get(name, "")) for name, each in known.items()}
            own.setdefault(real, []).append(self._check(values))
        usual = None if own.keys() >= set(reals) else self._check({name: each.read() for name, each in known.items()})
        return {real: tuple(own.get(real, [usual] if usual else [])) for real in reals}

    def _check(self, values: dict[str, Any]) -> Check:
        """Make a check from the values of the parameters `check...`. Raise Wrong if they do not fit together."""
        kind = Kind(values["check"])
        if kind is Kind.SCRIPT and not values["check_script"]:
            raise Wrong("check=script needs check_script")
        if kind is Kind.TCP and self.protocol != "tcp" and not values["check_port"]:
            raise Wrong(
                f"a {self.protocol} service cannot be checked by tcp on its own port: set check_port, or another check"
            )
        if kind is Kind.DNS:
            dns_query(0, values["check_path"])
        try:
            re.compile(values["check_text"])
        except re.error as error:
            raise Wrong(f"check_text: {values['check_text']!r} is no regular expression: {error}") from None
        return Check(
            kind=kind,
            timeout_s=values["check_timeout"],
            port=values["check_port"],
            path=values["check_path"],
            host=values["check_host"],
            status=status_codes(values["check_status"]),
            text=values["check_text"],
            digest=values["check_digest"],
            script=values["check_script"],
            weight=values["check_weight"],
            interval_s=values["check_interval"],
            again_s=values["check_retry_delay"],
            retries=values["check_retries"],
            rise=values["check_rise"],
        )

    def validate(self) -> None:
        self.plan()

    def start(self) -> None:
        backend, service = kernel.choose(self.backend), self.plan().services[0]
        if backend.name == "nft" and service.forward is Forward.DIRECT and not self.nic:
            raise Misconfigured("method=dr with nftables needs nic, the interface on which clients and servers are")
        if backend.name == "nft" and service.forward is Forward.TUNNEL:
            raise NotInstalled("method=tun needs IPVS, which this kernel does not have")
        try:
            changed = kernel.let_through(service)
        except kernel.Refused as error:
            raise NotPermitted(str(error)) from None
        if changed:
            self.log(f"this node forwards packets from now on ({changed})", "WARNING")
        self.state_file.unlink(missing_ok=True)
        self._launch()

    def reload(self) -> None:
        """Replace the balancer by one with the new servers and checks. The kernel goes on forwarding meanwhile."""
        Daemon(self).stop(signal.SIGKILL)  # After SIGTERM it would remove its table.
        pid = self._launch()
        while (report := Report.read(self.state_file)).pid != pid or not (report.ready or report.problem):
            self.check_begun()
            time.sleep(LOOK_S)
        self._compared()

    def _launch(self) -> int:
        program = PROGRAM.format(str(CODE_ROOT))
        log = self.file("log")
        log.unlink(missing_ok=True)
        return Daemon(self).start([sys.executable, "-I", "-S", "-c", program], output=log)

    def stop(self) -> None:
        """End the balancer, which removes its table. If the balancer was killed, remove the table here."""
        Daemon(self).stop()
        backend = kernel.choose(self.backend)
        for service in self.plan().services:
            backend.end(service)
        for name in ("state", "told", "log"):
            self.file(name).unlink(missing_ok=True)

    def monitor(self) -> State:
        if Daemon(self).pid is None:
            if presence.exists(self.state_file):
                raise AgentFailure("the balancer has died, so the servers are not checked any more")
            return State.STOPPED
        report = self._compared()
        if not report.ready:
            return State.STOPPED
        self._pass_on(report)
        if not report.serving:
            self.log("no real server answers, and there is no sorry server", "ERROR")
            return State.DEGRADED
        return State.RUNNING

    def _compared(self) -> Report:
        """Return the balancer's report when the kernel agrees with it. Raise AgentFailure if no repair comes."""
        for _ in poll(0 if self.ocf_action == "stop" else min(REPAIR_S, self.timeout_s / 4), LOOK_S):
            if is_stale(self.state_file):
                raise AgentFailure(f"the balancer has done nothing for {STALE_S} s")
            report = Report.read(self.state_file)
            if not (problem := report.problem or self._difference(report)):
                return report
        raise AgentFailure(problem)

    def _difference(self, report: Report) -> str:
        try:
            if report.ready and differing(kernel.choose(report.backend), self.plan(), report.fingerprints):
                return DAMAGED
        except kernel.Refused as error:
            return str(error)
        return ""

    def _pass_on(self, report: Report) -> None:
        """Report the servers that failed or came back since the last monitor, for the node's log and the events."""
        told = self.file("told")
        before = int(told.read_text() or 0) if presence.exists(told) else 0
        news = report.notices[-(report.count - before) :] if report.count > before else ()
        for notice in news:
            if not notice["server"]:
                self.log(notice["reason"], "WARNING")
            elif notice["up"]:
                # The end of a failure has the same log level as the failure, so that both are shown.
                self.log(f"{notice['server']} is in again", "WARNING")
            else:
                self.log(f"{notice['server']} is out: {notice['reason']}", "WARNING")
        if news:
            told.write_text(str(report.count))


def _entries(text: str) -> Iterator[list[str]]:
    """Split `checks` into entries, and these into words. Quotes protect blanks and semicolons, as in a shell."""
    words = shlex.shlex(text, posix=True, punctuation_chars=";")
    words.whitespace_split, words.commenters = True, ""
    entry: list[str] = []
    try:
        for word in words:
            if word.strip(";"):
                entry.append(word)
            elif entry:
                yield entry
                entry = []
    except ValueError as error:
        raise Wrong(f"checks: {str(error).lower()}") from None
    if entry:
        yield entry


def balance() -> int:
    """Run the balancer's process, which `start` creates with the agent's environment."""
    imports.load_all()
    agent = Director()
    try:
        # With `auto`, a reload must keep the backend, even if ipvsadm was installed after the start.
        backend = kernel.choose(Report.read(agent.state_file).backend or agent.backend)
        Balancer(agent.plan(), backend, agent.state_file).run()
    except kernel.Refused as error:
        sys.stderr.write(f"{error}\n")
        return 1
    return 0
