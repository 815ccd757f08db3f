"""ocf:vigil:Replication: measures how far a standby of Redis, MariaDB or MySQL is behind its primary.

Theory of operation. A standby cannot know what it has not received: behind a slow link, it reports no delay. So the
instance beside the primary publishes the primary's position (`agents.common.formats.replication_lag`), and the others
compare with it. A standby follows if it reaches that position. Otherwise its delay is the time since it last did.

Each change of a public attribute makes the cluster decide again, so the delay is rounded up to a few steps. Each
monitor writes the attributes, because the cluster forgets them when its daemons restart.

The verdict whether a copy is behind also goes into the configuration (`agents.common.formats.copy_verdict`). Only a
living primary proves that. So a standby stores it if it lacks what the primary has published, and the primary stores it
for the nodes that are not connected. A standby that has lost its primary stores nothing. Only the standby itself takes
the verdict back.

A measurement is always older than the last write. So the node notifies this agent when it has demoted the database,
which ends the writes, and reports the demotion only afterwards. Each standby then has to show that it has applied
everything. One that does not gets the verdict `behind`, before the cluster can promote it.
"""

import re
import shutil
import sys
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.formats import copy_verdict, replication_lag, replication_record
from agents.common.formats.copy_verdict import Standing, Verdict
from agents.common.formats.replication_lag import Place, ReplicationLag
from agents.common.linux import presence
from agents.databases import lag_queries
from agents.databases.former_data import FormerData
from agents.databases.lag_queries import Answer, Login, NoAnswer
from agents.sdk import Agent, AgentFailure, NotInstalled, State, parameter
from agents.sdk.agent import cluster_tool
lazy from agents.common.ipc.client import Client
lazy from agents.common.ipc.errors import ApiError
lazy from agents.common.process.waiting import poll
lazy from agents.databases import listening
lazy from agents.databases.setup import redis
lazy from agents.keeper import membership
lazy from agents.runner.host import StepError  # Each monitor would have to load them.

STEPS_S: Final = (0, 10, 60, 600, 3600)
"""Values of the delay. Longer ones are multiples of the last."""
LACKING_S: Final = 60
"""Least delay of a standby that has not received everything: the first step that does not count as following."""
GRACE_S: Final = 0.3
"""Time for changes that were on their way when the primary was asked."""
UNKNOWN: Final = "unknown"
DISCONNECTED: Final = "disconnected"
FOLLOWING: Final = ("0", "10")
"""The delays with which a standby may be promoted."""
STORE_S: Final = 3
"""Time for reading or storing a verdict. The next monitor tries again."""
CONFIRM_SHARE: Final = 1 / 3
"""Part of the notification's timeout within which the standbys have to show that they have the last write."""
LOOK_AGAIN_S: Final = 0.2


class Replication(Agent):
    """A standby's delay as a node attribute.

    Compares a database with its primary at each monitor, and records the result in the node attribute
    replication-RESOURCE: the delay, rounded up to 0, 10, 60 or 600 seconds or to whole hours; disconnected; behind, if
    it has never caught up; or unknown, if a database cannot be asked. crm status shows it, and commands that could
    lose data ask first. The cluster does not promote a copy that was behind at its last measurement, or that lacks the
    last writes of a demoted primary. The files of a former Redis primary are set aside, unless the next primary has all
    their data. Use it as a clone on all nodes of the database. If it starts before Redis, it removes the zeros that a
    power cut can leave at the end of the append-only file.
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
    disposable: bool = parameter(
        "The data are only a cache. A copy that is behind may be promoted, and no former data are set aside",
        default=False,
    )
    listen: str = parameter(
        "For a Redis of the wizard: its addresses. The word cluster stands for loopback and the links, as in: "
        "cluster,192.0.2.102. With this parameter, the resource also renews the certificate",
        default="",
    )

    def validate(self) -> None:
        if self.ocf_action in ("validate-all", "start"):
            listening.check(self.listen)
        client = lag_queries.client_of(self.service)
        if shutil.which(client) is None:
            raise NotInstalled(f"the program {client} is not installed")

    def start(self) -> None:
        self._state.parent.mkdir(parents=True, exist_ok=True)
        if self.service == "redis":
            self._prepare_redis()
            self.file("access").unlink(missing_ok=True)
            self._keep_access()
        self._state.touch()

    def stop(self) -> None:
        self._state.unlink(missing_ok=True)
        self._publish(None, None)
        self.file("reached").unlink(missing_ok=True)
        self._warn({})

    def monitor(self) -> State:
        if not presence.exists(self._state):
            return State.STOPPED
        others, stamps, own = self._of_others(), self._stamps(), None
        try:
            own = self._ask()
            goal = _primary_of(own, others)
            if goal is not None and own.position < goal.position:
                time.sleep(GRACE_S)
                own = self._ask()
            delay, details = self._measure(own, others)
            self._store(own, delay, others)  # It comes first, so that the status never knows more than the policy.
            self._publish(delay, details)
            self.file("answered").touch()
        except NoAnswer as error:
            self.file("answered").unlink(missing_ok=True)
            self._publish(UNKNOWN, ReplicationLag(int(time.time()), problem=str(error)))
        if self.service == "redis":
            self._keep_former_data(own, others, stamps)
            self._keep_access()
        return State.RUNNING

    def notify(self) -> None:
        """Hand over after the demotion of the database. This resource may have stopped already."""
        told = self.notification()
        if (told.when, told.action) != ("post", "demote") or self.disposable:
            return
        try:
            end = lag_queries.final_place(self.service, self._login)
        except NoAnswer as error:
            self.log(f"the last write of {self.resource} is not known: {error}", "WARNING")
            if not presence.exists(self.file("answered")):
                return  # The delay was unknown before, so a person has accepted that.
            end = None
        try:
            self._hand_over(end, set(told.promoting) - {self.node})
        finally:
            if not presence.exists(self._state):
                self._publish(None, None)

    def _prepare_redis(self) -> None:
        """Debian's agent cannot do this, so the wizard starts this resource before Redis."""
        try:
            if not presence.exists(self.file("folder")) and (place := redis.data_folder()):
                self.file("folder").write_text(str(place))
            if done := redis.repair_log():
                self.log(done, "WARNING")
        except (OSError, StepError) as error:
            self.log(f"Redis's append-only file was not checked: {error}", "WARNING")
        with suppress(OSError):  # Each monitor tries it again, and reports the error.
            if (former := self._former_data()) and not self._is_running():
                former.seal()

    def _keep_access(self) -> None:
        """Give Redis its addresses and its certificate, if a file from which they follow has changed."""
        if not self.listen:
            return
        noted = self.file("access")
        with suppress(OSError):
            if (text := noted.read_text()) == _stamped(line.partition(" ")[2] for line in text.splitlines()):
                return

        def change(name: str, value: str) -> None:
            if self._is_running():
                lag_queries.configure_redis(self._login, name, value)

        def port() -> str:
            return self.run(
                cluster_tool("crm_resource"), "--resource", self.resource, "--get-parameter", "port"
            ).strip()

        try:
            before = _stamped((str(membership.locate_settings()), membership.read_settings()["cluster"]["key_file"]))
            redis.convert(self.node, self.listen, port)
            theirs = redis.keep_access(self.node, self.listen, change)
            noted.write_text(before + _stamped([str(theirs)]))
        except (AgentFailure, NoAnswer, OSError, StepError) as error:
            self.log(f"Redis has not got its addresses and its certificate: {error}", "WARNING")

    @property
    def _state(self) -> Path:
        """The file that exists while the resource runs. Instances that an earlier version has started have it, too."""
        return self.file("x").with_name(f"Replication-{re.sub('[:/]', '-', self.instance)}")

    # --- the measurement

    def _measure(self, own: Answer, others: Mapping[str, ReplicationLag]) -> tuple[str | None, ReplicationLag]:
        """Return the delay, which a primary does not have, and the details."""
        goal = _primary_of(own, others)
        found = ReplicationLag(int(time.time()), own.primary, own.source, *own.position)
        found = found._replace(applied=own.applied.text() if own.applied else "")
        if own.primary:
            self._reached(found.at_s)
            return None, found._replace(former=own.former, fork=own.fork)
        if not own.source:
            return DISCONNECTED, found
        if goal is None:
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

    @property
    def _login(self) -> Login:
        return Login(self.socket, self.user, self.password)

    def _ask(self) -> Answer:
        return lag_queries.ask(self.service, self._login)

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

    # --- the verdicts

    def _store(self, own: Answer, delay: str | None, others: Mapping[str, ReplicationLag]) -> None:
        """Store the verdicts that this measurement changes."""
        try:
            stored = self._verdicts()
            for node, standing in _judged(self.node, own, delay, others, stored).items():
                former = stored.get(node)
                if former is None or former.standing is not standing:
                    self._put(node, Verdict(standing, int(time.time()) if standing is Standing.BEHIND else 0))
                elif former.needs and own.primary:  # The writes have gone on.
                    self._put(node, former._replace(needs=""))
        except AgentFailure as error:
            self.log(f"the verdict about the copies was not stored: {error}", "WARNING")

    def _verdicts(self) -> dict[str, Verdict]:
        said = self.run(cluster_tool("cibadmin"), "-Q", "-o", "crm_config", timeout_s=STORE_S)
        return _verdicts_in(said, copy_verdict.PREFIX.format(self.resource))

    def _put(self, node: str, verdict: Verdict) -> None:
        holder, prefix = (each.format(self.resource) for each in (replication_record.PROPERTY_SET, copy_verdict.PREFIX))
        words = ("--type", "crm_config", "-s", holder, "-n", f"{prefix}{node}", "-v", verdict.text())
        self.run(cluster_tool("crm_attribute"), *words, timeout_s=STORE_S)

    # --- the end of a primary

    def _hand_over(self, end: Place | None, successors: set[str]) -> None:
        """Bar the standbys that do not reach `end` in time, or all if it is unknown."""
        patient_until_s = time.monotonic() + self.timeout_s * CONFIRM_SHARE
        for left_s in poll(self.timeout_s * 2 * CONFIRM_SHARE, LOOK_AGAIN_S):
            try:
                self._retire(end)
                others, stored = self._of_others(), self._verdicts()
                lacking = _lacking(end, others, stored) - {self.node}
                # Nobody waits for a copy that was behind anyway, or for a third one beside a complete successor.
                awaited = {node for node in lacking & others.keys() if node not in stored or _may_serve(stored[node])}
                is_settled = end is None or not awaited or (successors and not successors & lacking)
                if is_settled or time.monotonic() >= patient_until_s:
                    return self._bar(lacking, end, stored)
                self._have_measured(awaited)
            except AgentFailure:
                if not left_s:  # A busy cluster is asked again.
                    raise
        return None

    def _retire(self, end: Place | None) -> None:
        """Replace the last measurement. A standby that has reached that would take its verdict back."""
        record = ReplicationLag(int(time.time()), False, *(end or ()))
        self._set(f"{replication_lag.PREFIX}{self.resource}", record.text(), "--private")

    def _have_measured(self, nodes: Iterable[str]) -> None:
        for node in nodes:
            # A remote node cannot be asked, so its next monitor answers.
            with suppress(ApiError), Client(timeout_s=STORE_S) as client:
                client.call("replication.measure", resource=self.instance, node=node)

    def _bar(self, nodes: Iterable[str], end: Place | None, stored: Mapping[str, Verdict]) -> None:
        for node in sorted(nodes):
            since_s = (node in stored and stored[node].since_s) or int(time.time())
            self._put(node, Verdict(Standing.BEHIND, since_s, end.text() if end else ""))
            self.log(f"{node} has not confirmed the last writes of {self.resource}, so it is not promoted", "WARNING")

    # --- the data of a former primary

    def _former_data(self) -> FormerData | None:
        with suppress(FileNotFoundError):
            return FormerData(Path(self.file("folder").read_text()))
        return None

    def _stamps(self) -> str:
        with suppress(OSError):
            return former.stamps() if (former := self._former_data()) else ""
        return ""

    def _is_running(self) -> bool:
        return bool(redis.processes_in(Path(self.file("folder").read_text())))

    def _keep_former_data(self, own: Answer | None, others: Mapping[str, ReplicationLag], stamps: str) -> None:
        """`own`: None if the server has not answered. `stamps`: those of its files before that question."""
        warnings = {}
        try:
            if own and (place := _folder_of(own.pid)):
                self.file("folder").write_text(str(place))
            if (former := self._former_data()) is None:
                return
            warnings[replication_record.KEPT] = ", ".join(map(str, former.kept()))
            if self.disposable:
                former.release()
            elif own and own.primary:
                former.hold(own.source, own.position[1], stamps)
            elif former.is_held and own and (goal := _primary_of(own, others)):
                if kept := former.settle(own.former, goal):
                    self.log(f"the primary may lack data of this node. They are kept in {kept}", "WARNING")
            elif former.is_held:
                if own is None and not self._is_running():
                    former.seal()
                if any(each.primary for each in others.values()) and (lack := former.lack_of_room()):
                    warnings[replication_record.DISKS] = f"its data folder: {lack.partition(', which has')[0]}"
            warnings[replication_record.KEPT] = ", ".join(map(str, former.kept()))
        except OSError as error:
            warnings[replication_record.DISKS] = f"the folder for its former data: {error}"
        self._warn(warnings)

    def _warn(self, warnings: Mapping[str, str]) -> None:
        """Publish the warnings with a text, and delete those that have ended. Most monitors have neither."""
        for attribute in (replication_record.KEPT, replication_record.DISKS):
            mark = self.file(attribute.format("warning"))
            if text := warnings.get(attribute):
                mark.touch()
                self._set(attribute.format(self.resource), text)
            elif presence.exists(mark):
                self._set(attribute.format(self.resource), None)
                mark.unlink()

    # --- attributes

    def _publish(self, delay: str | None, details: ReplicationLag | None) -> None:
        self._set(f"{replication_lag.PREFIX}{self.resource}", details.text() if details else None, "--private")
        self._set(f"replication-{self.resource}", delay)

    def _set(self, name: str, value: str | None, *options: str) -> None:
        change = ("-D",) if value is None else ("-U", value)
        sys.stdout.write(self.run(cluster_tool("attrd_updater"), "-n", name, *change, *options))


def _primary_of(own: Answer, others: Mapping[str, ReplicationLag]) -> ReplicationLag | None:
    """Return the last measurement of the primary to which a standby is connected."""
    found = (each for each in others.values() if each.primary and each.source == own.source)
    return None if own.primary else next(found, None)


def _judged(
    me: str, own: Answer, delay: str | None, others: Mapping[str, ReplicationLag], stored: Mapping[str, Verdict]
) -> dict[str, Standing]:
    """Return what a measurement on the node `me` proves about the copies."""
    if own.primary:
        return {me: Standing.CURRENT} | dict.fromkeys(_disconnected(own, others, stored.keys() - {me}), Standing.BEHIND)
    if not any(each.primary for each in others.values()):
        end = replication_lag.place_in(stored[me].needs) if me in stored else None
        return {me: Standing.CURRENT} if end and own.applied and own.applied.includes(end) else {}
    if _primary_of(own, others) is None and me in stored:
        return {}  # That primary may have died since. If it lives, it stores the verdict.
    return {me: Standing.CURRENT if delay in FOLLOWING else Standing.BEHIND}


def _lacking(end: Place | None, others: Mapping[str, ReplicationLag], stored: Mapping[str, Verdict]) -> set[str]:
    """Return the nodes that have not shown that they have everything up to `end`.

    A meter of 0.6.0 has neither a verdict nor `applied`. It is left out, because it would never take a verdict back.
    """
    places = {node: place for node, each in others.items() if (place := replication_lag.place_in(each.applied))}
    return {node for node in (*stored, *places) if not (end and node in places and places[node].includes(end))}


def _may_serve(verdict: Verdict) -> bool:
    """Return whether a copy could be promoted, now or as soon as it has reached the end of an earlier primary."""
    return verdict.standing is not Standing.BEHIND or bool(verdict.needs)


def _disconnected(own: Answer, others: Mapping[str, ReplicationLag], nodes: set[str]) -> set[str]:
    """Return those of these nodes that get no changes from this primary."""
    if own.standbys == 0:
        return nodes
    # A measurement may be from before the standby has connected.
    are_all_there = own.standbys is not None and own.standbys >= len(nodes)
    return {node for node in nodes if node not in others or not (are_all_there or others[node].source == own.source)}


def _verdicts_in(xml: str, prefix: str) -> dict[str, Verdict]:
    pairs = (dict(re.findall(r'(\w+)="([^"]*)"', each)) for each in re.findall(r"<nvpair [^>]*>", xml))
    named = (each for each in pairs if each.get("name", "").startswith(prefix))
    return {each["name"].removeprefix(prefix): copy_verdict.parse(each.get("value", "")) for each in named}


def _folder_of(pid: int) -> Path | None:
    """Return the data folder of a running Redis, which works in it. A server in a container tells another number."""
    with suppress(OSError):
        if Path(f"/proc/{pid}/comm").read_text().startswith(("redis", "valkey")):
            is_ours = Path(f"/proc/{pid}/ns/mnt").readlink() == Path("/proc/self/ns/mnt").readlink()
            return Path(f"/proc/{pid}/cwd").readlink() if is_ours else None
    return None


def _stamped(paths: Iterable[str]) -> str:
    return "".join(f"{Path(each).stat().st_ctime_ns} {each}\n" for each in paths)


def _step(delay_s: int) -> str:
    """Round a delay up."""
    return str(next((step for step in STEPS_S if delay_s <= step), delay_s + -delay_s % STEPS_S[-1]))
