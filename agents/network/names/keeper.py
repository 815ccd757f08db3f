"""The background process of ocf:vigil:DNSName: `python -m agents.network.names.keeper`. `rules` makes its decisions."""

import os
import subprocess
import sys
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final

from agents.common.foreign_text import printable
from agents.common.formats.name_attribute import Standing, Verdict
from agents.common.net import requests
from agents.common.process import imports, pulse
from agents.common.secrecy import covered
from agents.keeper.clock import Clock
from agents.network.names.agent import DNSName
from agents.network.names.rules import Rules, Sight
from agents.network.names.servers import DnsError, NameServers, PartialUpdate, Zone
from agents.network.names.settings import TYPES, Records, Settings

COMMAND_S: Final = 60
REPORT_AGAIN_S: Final = 1.0


class Keeper:
    """Keeps the name on one node. Raises ValueError if that has no address."""

    def __init__(
        self,
        settings: Settings,
        node: str,
        check_s: float,
        servers: Callable[[], NameServers] | None = None,
        clock: Clock | None = None,
    ) -> None:
        self._clock = clock or Clock()
        self._settings, self._wanted = settings, settings.records_of(node)
        self._servers = servers or partial(NameServers, settings)
        self.rules = Rules(self._wanted, settings.ttl_s, check_s)
        self._zone: Zone | None = None

    def round(self) -> Verdict:
        """Update the name if that is due, and return what its servers say."""
        servers, problem = self._servers(), ""
        # A command must not wait for a dead resolver.
        if self._settings.command and self.rules.is_update_due(self._clock.steady_s()):
            self.rules.on_update(run_command(self._settings, self._wanted), self._clock.steady_s())
        try:
            self._zone = servers.find_zone()
        except DnsError as error:  # The servers of the last round may still answer.
            problem = str(error)
        if not self._settings.command and self.rules.is_update_due(self._clock.steady_s()):
            self._update(servers, problem)
        sight = servers.look(self._zone) if self._zone else Sight()
        self.rules.on_sight(sight if sight.answers else replace(sight, problem=problem), self._clock.steady_s())
        return self.rules.verdict(self._clock.steady_s())

    def _update(self, servers: NameServers, problem: str) -> None:
        failure, is_partial = problem, False
        if self._zone is not None:
            try:
                servers.update(self._zone, self._wanted)
                failure = ""
            except DnsError as error:
                failure, is_partial = str(error), isinstance(error, PartialUpdate)
        self.rules.on_update(failure, self._clock.steady_s(), is_partial=is_partial)


def run_command(settings: Settings, records: Records) -> str:
    """Run the user's command, and return why it has failed. The values are variables, so the shell never parses one."""
    values = {f"DNS_{kind}": " ".join(sorted(records.get(kind, ()))) for kind in TYPES}
    values |= {"DNS_NAME": settings.name, "DNS_TTL": str(settings.ttl_s), "DNS_KEY": settings.key}
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("OCF_")}
    try:
        # In the keeper's session, it ends with the keeper. It could otherwise take the name back from the next node.
        problem = requests.command(("/bin/sh", "-c", settings.command), COMMAND_S, inherited | values, detach=False)[1]
    except subprocess.TimeoutExpired:
        return f"the command has not ended in {COMMAND_S} s"
    except OSError as error:
        return f"the command cannot start: {error.strerror}"
    return problem and f"the command says: {printable(covered(problem, (settings.key, *settings.key.splitlines())))}"


def main() -> None:
    imports.load_all()
    agent, before, clock = DNSName(), Verdict(), Clock()
    pulse.begin(f"the keeper of {agent.instance}")
    try:
        keeper = Keeper(agent.settings(), agent.node, agent.check_interval, clock=clock)
    except ValueError as error:
        while True:
            agent.process.show_life()
            is_told = agent.report(Verdict(Standing.WRONG, agent.ttl, str(error)))
            clock.sleep(agent.check_interval if is_told else REPORT_AGAIN_S)
    while True:
        agent.process.show_life()
        verdict = keeper.round()
        if before.has_arrived and verdict.standing in (Standing.MOVING, Standing.WRONG):
            sys.stderr.write(f"{agent.name} has changed, and is written again: {verdict.detail}\n")
        before, until_s = verdict, clock.steady_s() + keeper.rules.pause_s(clock.steady_s())
        # Each round reports, because the cluster forgets the attribute when Vigil restarts.
        while not agent.report(verdict) and clock.steady_s() + REPORT_AGAIN_S < until_s:
            clock.sleep(REPORT_AGAIN_S)
        clock.sleep(max(0.0, until_s - clock.steady_s()))


if __name__ == "__main__":
    main()
