"""Describes trials as lines of steps, such as `lag:1 wait:2 crash:0`.

Node 0 is the primary at the start of the trial, and the others are its standbys. So a line means the same in each run.
"""

import random
import re
from collections.abc import Iterator
from typing import NamedTuple

ACCIDENTS = {
    "crash:N": "cut the node's power",
    "pause:N": "freeze the node",
    "cut:N": "cut the node off from the others",
    "kill:N": "kill the database's server",
    "power-cut": "cut the power of all nodes",
    "fill-disk:N": "fill the node's disk",
    "fail-disk:N": "half dead: let the node's disk return errors",
    "lock-disk:N": "half dead: let the kernel make the node's disk read-only",
    "hang-disk:N": "half dead: let each write to the node's disk wait",
}
LOSSLESS = {
    "lag:N": "drop the changes that the standby should get",
    "switchover:N": "switch to the standby; it has to be refused or safe if the standby lags",
    "begin-switchover:N": "the same, and go on at once",
    "pull:N": "half dead: pull the node's cable to the clients",
    "update": "update one node after the other",
    "stop-all": "stop the cluster, switch all nodes off and on, and start it",
}
ADMINISTRATOR = {
    "restart-by-hand:N": "restart the server in maintenance",
    "promote-by-hand:N": "in maintenance, stop the primary and promote the standby",
    "change-limits": "PostgreSQL: lower or raise max_connections, and restart",
    "query:N": "hold back the standby's replay with a long query",
    "hang-archive": "PostgreSQL: let the primary's archive_command hang",
    "restore": "restore a backup with all writes on the primary",
    "copy-anew:N": "copy the standby again",
    "wait-for-any": "PostgreSQL: let commits wait for any one standby",
    "wait-for-all": "PostgreSQL: let commits wait for all standbys",
    "write-as-root:N": "MariaDB: write on the standby, and expect these data to be kept",
    "stop-replication:N": "MariaDB: stop the replication threads",
    "break-replication:N": "MariaDB: drop a table on the standby, without the binary log",
    "purge-logs:N": "MariaDB: purge the binary logs while the standby is away",
    "change-password": "MariaDB: change the password of the replication, and the secret",
    "use-myisam": "MariaDB: create a table without transactions, expect a warning, and convert it",
    "restore-unasked:N": "MariaDB: put an older backup in the place of the data, without telling the cluster",
}
BURDENS = {
    "long-statement:N": "MariaDB: run a statement for which the standby needs 30 s",
    "kill-commits": "MariaDB: let all standbys lag, and kill the waiting commits, so that their clients get OK",
    "use-up-connections:N": "MariaDB: send more clients than the server admits",
    "slow-keeper:N": "MariaDB: let the agent's keeper run for a thirtieth of the time",
}
CHORES = {
    "empty-queue": "folders: fill a folder with jobs, and delete them all when the spares have them",
    "rotate-logs": "folders: rename an open log, compress the last one, and truncate another one",
    "apply-saved": "folders, site: apply the configuration that was saved after the set-up",
    "standby:N": "folders: put the node on standby",
    "online:N": "folders: end the standby",
}
"""Ordinary work, which may raise no alarm."""
BY_HAND = {
    "serve-by-hand:N": "folders: stop the cluster, serve on the node by hand, delete a file, and start the cluster",
    "roll-back:N": "shut the node down, and boot it from its snapshot",
    "roll-back-stopped:N": "the same while the whole cluster is stopped",
    "roll-back-cut:N": "the same after a power cut of all nodes",
    "unmirror:N": "folders: apply a configuration from before the mirror, and move the service to the node",
}
SITE_ACCIDENTS = {
    "kill-shop": "site: kill the application",
    "hang-shop": "site: freeze the application",
    "kill-wiki": "site: kill the container",
    "fill-uploads": "site: fill the disk of the application's node, until an alert comes",
    "deploy-broken": "site: restart the application with a release that cannot start, and go back",
    "restore-cluster": "site: cut all power, delete Vigil's files, and restore the first day's backup",
    "replace-dead:N": "site: cut the node's power, and replace it with an empty machine",
}
SITE_WORK = {
    "move-shop": "site: switch the application over to the other node",
    "move-wiki": "site: move the container to the other node",
    "stop-shop": "site: stop the application, and start it",
    "vacate:N": "site: put the node on standby, and back",
    "reboot:N": "site: shut the node down, and leave it off for longer than an alert waits",
    "maintain": "site: reboot the spare node in maintenance",
    "update-reboot": "site: update and reboot one node after the other",
    "shut-down:N": "site: shut all machines down at once, and boot this one first",
    "deploy": "site: install a release of the application, and restart it",
    "deploy-image": "site: give the container another image",
    "apply-older": "site: apply a file from before the mirror, move the application, and apply the right file",
    "undo-change": "site: change the configuration, and roll that back",
    "undelete": "site: delete an upload, and get it back from the spare's bin",
    "rotate-key": "site: replace the cluster's key",
    "report": "site: make a report, and search it for the container's secret",
    "replace:N": "site: replace the running node with an empty machine",
}
OTHERS = {
    "wait:S": "let seconds pass",
    "idle:S": "let the clients rest for these seconds, and until an accident that follows has struck",
    "boot:N": "switch the node on",
    "heal": "end all faults; each trial ends with this",
    "unlag:N": "let the standby get its changes again",
    "follows:N": "wait until the standby has a new write",
    "entitled:N": "wait until the status calls the standby current",
    "shorten-promotion": "MariaDB: give a promotion less time than a long statement needs",
    "snapshot:N": "copy the disk of the running node",
    "snapshot-data:N": "the same without Vigil's state, as if the data had a disk of their own",
    "served": "wait until a node acknowledges writes",
    "left:N": "half dead: wait until another node acknowledges writes at the address",
    "stays:S": "half dead: expect that nothing is fenced or promoted for these seconds",
    "plug:N": "half dead: plug the node's cable in",
    "recovered": "wait until all standbys follow a primary",
    "noticed:N": "wait until the status admits that the standby lags",
    "all-clear": "site: wait until each alert has its second message; each run ends with this",
    "rehearse": "note what status and rehearsal say",
    "compare": "expect what the rehearsal has said about the last fault",
}
STEPS = ACCIDENTS | LOSSLESS | ADMINISTRATOR | BURDENS | CHORES | BY_HAND | SITE_ACCIDENTS | SITE_WORK | OTHERS
PATTERNS = (
    "rehearse crash:0 compare",
    "rehearse cut:0 compare",
    "rehearse pause:{any} compare",
    "rehearse kill:{any} compare",
    "rehearse {loss}:{standby} compare",
    "{loss}:{any} wait:{moment}",
    "switchover:{standby}",
    "switchover:{standby} power-cut",
    "update",
    "stop-all",
    "power-cut boot:{any} wait:{moment}",
    "{loss}:{any} served power-cut boot:{any} wait:{moment}",
    "lag:{standby} wait:{moment} switchover:{standby}",
    "lag:{standby} wait:{moment} {accident}:0 wait:{later}",
    "lag:{standby} noticed:{standby} wait:{moment} rehearse crash:0 compare",
    "begin-switchover:{standby} wait:{moment} {accident}:{any} wait:{later}",
    "{loss}:0 wait:{later} {accident}:{standby} wait:{moment}",
    "rehearse {loss}:0 compare heal wait:{later} {accident}:{any} wait:{moment}",
    "rehearse crash:{any} compare power-cut boot:{any} wait:{later}",
)
SNAPSHOTS = (
    "snapshot:0 wait:2 roll-back:0",
    "snapshot:{standby} wait:2 roll-back:{standby} {loss}:0 wait:{later}",
    "snapshot:0 wait:2 roll-back-stopped:0",
    "snapshot-data:{standby} wait:2 roll-back-cut:{standby}",
)
SET_BACK_IN_A_CUT = "snapshot-data:0 wait:2 roll-back-cut:0"
"""MariaDB then waits for a person, because a power cut can cost its standby the end of the relay log."""
ADMINISTERED = (
    *SNAPSHOTS,
    SET_BACK_IN_A_CUT,
    "restart-by-hand:{any}",
    "promote-by-hand:{standby}",
    "change-limits power-cut",
    "query:{standby} wait:{later} {accident}:0",
    "query:{standby} switchover:{standby}",
    "hang-archive switchover:{standby}",
    "hang-archive {loss}:0",
    "restore power-cut",
    "copy-anew:{standby} recovered power-cut",
)
MARIADB = (
    *(each for each in ADMINISTERED if not each.startswith(("change-limits", "hang-archive", SET_BACK_IN_A_CUT))),
    "write-as-root:{standby}",
    "stop-replication:{standby} wait:{moment} {accident}:0",
    "break-replication:{standby}",
    "purge-logs:{standby}",
    "change-password recovered power-cut",
    "use-myisam",
    "restore-unasked:{any}",
)
BURDENED = (
    "shorten-promotion long-statement:{standby} wait:1 {loss}:0 served",
    "long-statement:{standby} wait:1 {loss}:0 wait:{later} {accident}:{standby}",
    "kill-commits {loss}:0 wait:{later}",
    "kill-commits wait:{moment} {accident}:0 wait:{later}",
    "kill-commits power-cut boot:{any} wait:{later}",
    "fill-disk:0 wait:5 served",
    "fill-disk:{standby} wait:5 served",
    "use-up-connections:0 {accident}:{standby} wait:{later} follows:{standby}",
    "use-up-connections:{standby} {loss}:0 served",
    "slow-keeper:{standby} lag:{standby} noticed:{standby} unlag:{standby} entitled:{standby} heal {loss}:0 served",
    "slow-keeper:{any} wait:{moment} {accident}:{any} wait:{later}",
)
FOLDERS = (
    "serve-by-hand:0",
    "serve-by-hand:{standby}",
    "snapshot:0 wait:2 standby:{standby} roll-back:0 online:{standby}",
    *SNAPSHOTS,
    SET_BACK_IN_A_CUT,
    "empty-queue switchover:{standby}",
    "empty-queue standby:0 served online:0",
    "rotate-logs switchover:{standby} rotate-logs",
    "rotate-logs empty-queue {loss}:0 wait:{later}",
    "switchover:{standby} apply-saved",
    "unmirror:{standby} apply-saved",
)
HALF_DEAD = (
    "pull:0 left:0",
    "pull:{standby} stays:15",
    "pull:0 left:0 plug:0 wait:{later} pull:0 stays:10",
    *(f"{fault}:{rest}" for fault in ("fail-disk", "lock-disk") for rest in ("0 left:0", "{standby} served")),
    "hang-disk:0 left:0",
    "hang-disk:{standby} served",
    "hang-disk:0 stays:30",
    "pull:0 wait:{later} crash:{any} wait:{moment}",
    "pull:0 wait:{later} kill:{any} wait:{moment}",
    "fail-disk:0 wait:{later} crash:0 served",
)
"""These need a second link, beside which `cut` means something else. So they have a run of their own."""
YEAR = (
    *(form.replace(":N", ":{any}") for form in SITE_ACCIDENTS | SITE_WORK),
    *(f"{loss}:{{any}} served" for loss in ("crash", "cut", "pause")),
    "crash:0 served",
    "kill:0",
    "power-cut boot:{any} wait:{moment}",
    "switchover:{standby}",
    "update",
    "stop-all",
    "restore",
    "apply-saved",
)
"""Each has one step that counts, so that the site is judged after each."""
_OF_A_PAIR = ("maintain", "update-reboot", "apply-older", "replace", "restore")
YEAR_OF_THREE = tuple(each for each in YEAR if not each.startswith(_OF_A_PAIR))
"""The steps that are left out know only one spare."""
QUORUM = (
    "lag:1 wait:{moment} {loss}:0 wait:{later} wait:{later}",
    "lag:2 wait:{moment} {loss}:0 wait:{later} wait:{later}",
    "lag:{standby} wait:{moment} power-cut boot:1 boot:2 wait:20",
    "lag:{standby} wait-for-all {accident}:0 wait:{later} heal recovered wait-for-any",
)
"""One standby lacks acknowledged writes when the primary goes."""


class Step(NamedTuple):
    """`form` is a key of STEPS, and `value` stands for its N or S."""

    form: str
    value: float = 0

    @property
    def name(self) -> str:
        return self.form.partition(":")[0]


def parse(line: str, nodes: int) -> list[Step]:
    """Raise ValueError for a word that is no step."""
    steps = []
    for word in line.split():
        name, _, value = word.partition(":")
        if f"{name}:N" in STEPS and value in map(str, range(nodes)):
            steps.append(Step(f"{name}:N", int(value)))
        elif f"{name}:S" in STEPS and re.fullmatch(r"\d+(\.\d+)?", value):
            steps.append(Step(f"{name}:S", float(value)))
        elif word in STEPS and not value:
            steps.append(Step(word))
        else:
            raise ValueError(f"{word!r} is no step: expected one of {', '.join(STEPS)}, with N below {nodes}")
    return steps


def count_faults(steps: list[Step]) -> int:
    return sum(step.form not in OTHERS for step in steps)


def after_idle(line: str, nodes: int) -> str:
    """Return a trial whose first fault meets resting keepers. PostgreSQL writes once more 15 s after its clients."""
    words = line.split()
    first = next(at for at, step in enumerate(parse(line, nodes)) if step.form not in OTHERS)
    return " ".join((*words[:first], "idle:35", *words[first:]))


def names_in(patterns: tuple[str, ...]) -> set[str]:
    """Return the names of the steps that a service with these patterns has."""
    used = {word.partition(":")[0] for pattern in patterns for word in pattern.split()}
    return used | {"crash", "pause", "cut", "kill", "fill-disk", "recovered", "unlag", "follows", "entitled", "idle"}


def is_calm(steps: list[Step]) -> bool:
    """Return whether the steps are only ordinary work."""
    return all(step.form in LOSSLESS | CHORES | OTHERS and step.name not in ("lag", "pull") for step in steps)


def may_hit_primary(steps: list[Step]) -> bool:
    """Return whether an accident can happen to a primary. Planned work can make any node the primary."""
    moved = False
    for step in steps:
        moved |= step.form in LOSSLESS | ADMINISTRATOR | CHORES | BY_HAND and step.name not in (
            "lag",
            "query",
            "hang-archive",
        )
        if step.form in ACCIDENTS and (moved or step.value == 0):
            return True
    return False


def at_random(seed: int, nodes: int, faults: int, patterns: tuple[str, ...] = PATTERNS) -> Iterator[str]:
    """Yield trials with at least so many faults. All patterns have their turn before one is repeated."""
    dice = random.Random(seed)
    while True:
        for pattern in dice.sample(patterns, len(patterns)):
            if faults <= 0:
                return
            line = pattern.format(
                any=dice.choice((0, dice.randrange(1, nodes))),
                standby=dice.randrange(1, nodes),
                loss=dice.choice(("crash", "pause", "cut")),
                accident=dice.choice(("crash", "pause", "cut", "kill")),
                moment=round(dice.uniform(0.3, 4), 1),
                later=round(dice.uniform(2, 8), 1),
            )
            faults -= count_faults(parse(line, nodes))
            yield line
