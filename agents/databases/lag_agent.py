"""ocf:vigil:Replication: measures how far a standby of Redis, MariaDB or MySQL is behind its primary.

Theory of operation. A standby cannot know what it has not received: behind a slow link, it reports no delay. So the
instance beside the primary publishes the primary's position (`agents.common.formats.replication_lag`), and the others
compare with it. A standby follows if it reaches that position. Otherwise its delay is the time since it last did.

Each change of a public attribute makes the cluster decide again, so the delay is rounded up to a few steps. Each
monitor writes the attributes, because the cluster forgets them when its daemons restart.
"""

import re
import shutil
import sys
import time
from pathlib import Path
from typing import Final

from agents.common.formats import replication_lag
from agents.common.formats.replication_lag import ReplicationLag
from agents.common.linux import presence
from agents.databases import lag_queries
from agents.databases.lag_queries import Answer, Login, NoAnswer
from agents.sdk import Agent, NotInstalled, State, parameter
from agents.sdk.agent import cluster_tool
lazy from agents.databases.setup import redis
lazy from agents.runner.host import StepError  # Each monitor would have to load them.

STEPS_S: Final = (0, 10, 60, 600, 3600)
"""Values of the delay. Longer ones are multiples of the last."""
LACKING_S: Final = 60
"""Least delay of a standby that has not received everything: the first step that does not count as following."""
GRACE_S: Final = 0.3
"""Time for changes that were on their way when the primary was asked."""
UNKNOWN: Final = "unknown"


class Replication(Agent):
    """A standby's delay as a node attribute.

    Compares a database with its primary at each monitor, and records the result in the node attribute
    replication-RESOURCE: the delay, rounded up to 0, 10, 60 or 600 seconds or to whole hours; disconnected; behind, if
    it has never caught up; or unknown, if a database cannot be asked. crm status shows it, and commands that could
    lose data ask first. Use it as a clone on all nodes of the database. If it starts before Redis, it removes the
    zeros that a power cut can leave at the end of the append-only file.
    """

    resource: str = parameter("The id of the database's primitive, without its clone", unique=True)
    service: str = parameter("The kind of database", choices=("redis", "mariadb", "mysql"))
    socket: str = parameter(
        "The Unix socket of the database. Default: /var/run/redis/redis.sock, or the usual one of MariaDB and MySQL",
        default="",
    )
    user: str = parameter(
        "A user of the database. MySQL needs the privilege REPLICATION CLIENT, and MariaDB also SLAVE MONITOR. "
        "Default: the database's own default for root",
        default="",
    )
    password: str = parameter("The user's password. For Redis without a user: requirepass", default="", private=True)

    def validate(self) -> None:
        client = lag_queries.client_of(self.service)
        if shutil.which(client) is None:
            raise NotInstalled(f"the program {client} is not installed")

    def start(self) -> None:
        if self.service == "redis":
            self._repair_log()
        self._state.parent.mkdir(parents=True, exist_ok=True)
        self._state.touch()

    def stop(self) -> None:
        self._publish(None, None)
        self._state.unlink(missing_ok=True)
        self.file("reached").unlink(missing_ok=True)

    def monitor(self) -> State:
        if not presence.exists(self._state):
            return State.STOPPED
        try:
            self._publish(*self._measure())
        except NoAnswer as error:
            self._publish(UNKNOWN, ReplicationLag(int(time.time()), problem=str(error)))
        return State.RUNNING

    def _repair_log(self) -> None:
        """Debian's agent cannot do this, so the wizard starts this resource before Redis."""
        try:
            if done := redis.repair_log():
                self.log(done, "WARNING")
        except (OSError, StepError) as error:
            self.log(f"Redis's append-only file was not checked: {error}", "WARNING")

    @property
    def _state(self) -> Path:
        """The file that exists while the resource runs. Instances that an earlier version has started have it, too."""
        return self.file("x").with_name(f"Replication-{re.sub('[:/]', '-', self.instance)}")

    def _measure(self) -> tuple[str | None, ReplicationLag]:
        """Return the delay, which a primary does not have, and the details."""
        others, own = self._of_others(), self._ask()
        goal = next((each for each in others.values() if each.primary and each.source == own.source), None)
        if goal is not None and not own.primary and own.position < goal.position:
            time.sleep(GRACE_S)
            own = self._ask()
        found = ReplicationLag(int(time.time()), own.primary, own.source, *own.position)
        if own.primary:
            self._reached(found.at_s)
            return None, found
        if not own.source:
            return "disconnected", found
        if goal is None or goal.source != own.source:
            # Beside a primary with an earlier version of this agent, the standby's own word is all there is.
            if all(each.source == own.source for each in others.values()):
                return _step(own.applying_s), found
            problems = (
                f"on {node}: {each.problem}" for node, each in others.items() if not each.source and each.problem
            )
            return UNKNOWN, found._replace(problem=next(problems, "its primary has not published a position"))
        found = found._replace(at_s=min(found.at_s, goal.at_s))
        if own.position >= goal.position:
            self._reached(found.at_s)
            return _step(own.applying_s), found._replace(lag_bytes=0)
        # The sizes of earlier files are not known here, so this is the least amount.
        lag_bytes = goal.offset - (found.offset if found.file == goal.file else 0)
        return self._delay_since_reached(own), found._replace(lag_bytes=lag_bytes)

    def _ask(self) -> Answer:
        return lag_queries.ask(self.service, Login(self.socket, self.user, self.password))

    def _reached(self, at_s: int) -> None:
        self.file("reached").write_text(str(at_s))

    def _delay_since_reached(self, own: Answer) -> str:
        try:
            since_s = int(time.time()) - int(self.file("reached").read_text())
        except OSError, ValueError:
            return "behind"
        return _step(max(since_s, own.applying_s, LACKING_S))

    def _of_others(self) -> dict[str, ReplicationLag]:
        """Return the last measurements of the other nodes."""
        name = f"{replication_lag.PREFIX}{self.resource}"
        # The query fails for an attribute that no node has.
        said = self.run(cluster_tool("attrd_updater"), "-n", name, "-Q", "-A", check=False)
        values = re.findall(r'host="([^"]*)" value="([^"]*)"', said)
        return {node: found for node, text in values if node != self.node and (found := replication_lag.parse(text))}

    def _publish(self, delay: str | None, details: ReplicationLag | None) -> None:
        self._set(f"{replication_lag.PREFIX}{self.resource}", details.text() if details else None, "--private")
        self._set(f"replication-{self.resource}", delay)

    def _set(self, name: str, value: str | None, *options: str) -> None:
        change = ("-D",) if value is None else ("-U", value)
        sys.stdout.write(self.run(cluster_tool("attrd_updater"), "-n", name, *change, *options))


def _step(delay_s: int) -> str:
    """Round a delay up."""
    return str(next((step for step in STEPS_S if delay_s <= step), delay_s + -delay_s % STEPS_S[-1]))
