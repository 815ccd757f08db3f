"""The table of node steps: what a client can have a member look at, or change, on its machine.

Theory of operation. A step is one run of a program (`agents.checks.step_program`). `crm.daemon.methods.steps` runs any
row, and registers its API method. A step with an event changes the machine. It survives its client, and waits for the
other changes of its program. The shell reads here which methods a preview may call, and which ones may take long.

Members of earlier releases know the names of methods, questions and steps. None of them may change.
"""

from collections.abc import Mapping
from typing import Final, NamedTuple

LOOK_S: Final = 25
"""It is below the console's limit for an answer."""
HOUR_S: Final = 3600
DAY_S: Final = 24 * HOUR_S


class Program(NamedTuple):
    """A module with steps. `question`: the name under which members ask each other for them."""

    module: str
    question: str
    arguments: tuple[str, ...] = ()
    """The values of the job that the program takes from its command line."""


class Step(NamedTuple):
    """`event` follows the user's name in the event log. It can name the node, and the values of the order."""

    program: Program
    name: str
    limit_s: int
    event: str = ""

    @property
    def changes(self) -> bool:
        return bool(self.event)


APPLICATION: Final = Program("agents.services.units", "application.step")
DISCOVERY: Final = Program("agents.services.units", "application.discovery")
PROVISIONING: Final = Program("agents.services.provisioning", "provisioning.step")
GUEST: Final = Program("agents.services.guests", "guest.step")
NAME: Final = Program("agents.network.names", "name.step")
FOLDERS: Final = Program("agents.storage.mirror.inventory", "folders.inspect")
LEDGER: Final = Program("agents.storage.mirror.offline_scan", "folders.examine")
VOLUME: Final = Program("agents.storage.drbd", "volume.step")
COMPOSE: Final = Program("agents.services.compose", "compose.step")
ARRIVAL: Final = Program("agents.storage.drbd.arrival", "volume.arrival")
ARRIVAL_STEPS: Final = {
    **{name: Step(ARRIVAL, name, LOOK_S) for name in ("look", "arrive", "meet", "note_peer", "mend", "follow_name")},
    "prove": Step(ARRIVAL, "prove", 30 * DAY_S),
}
"""The daemons run these by themselves, and no client can ask for them."""
FENCING: Final = Program("crm.workflows.fencing.machine", "fencing.step")
DATABASE: Final = Program("agents.databases.setup", "database.step", arguments=("service",))
ACCESS: Final = Program("agents.databases.setup.exposure", "access.step")
FILES: Final = Program("agents.storage.mirror.files_step", "files.step")
BACKUP, SAVING, PROVING, RESTORING = (
    Program("crm.workflows.backup.steps", f"backup.{each}") for each in ("step", "saving", "proving", "restoring")
)
"""Each has its own queue, so that no backup or proof delays a restore."""
WEEK_S: Final = 7 * DAY_S

_FENCING_LOOKS: Final = tuple(Step(FENCING, name, LOOK_S) for name in ("look", "disk", "arbiter"))
METHODS: Final[Mapping[str, tuple[Step, ...]]] = {
    "application.inspect": tuple(Step(APPLICATION, name, LOOK_S) for name in ("inspect", "ask", "cron")),
    "application.discover": (Step(DISCOVERY, "discover", LOOK_S),),
    "application.prepare": (
        Step(APPLICATION, "reserve", HOUR_S, "added the address {ip} on {node}"),
        Step(APPLICATION, "cancel", HOUR_S, "removed the address {ip} from {node}"),
        Step(APPLICATION, "take", HOUR_S, "took {units} over from systemd on {node}"),
        Step(APPLICATION, "take-cron", HOUR_S, "moved cron jobs to {units} on {node}"),
        Step(APPLICATION, "give", HOUR_S, "gave {units} back to systemd on {node}"),
    ),
    "provisioning.compare": (Step(PROVISIONING, "compare", HOUR_S),),
    "provisioning.apply": (Step(PROVISIONING, "apply", DAY_S, "gave {to} what {units} need, from {node}"),),
    "guest.inspect": (Step(GUEST, "find", 120), Step(GUEST, "check", 120)),
    "guest.prepare": (
        Step(GUEST, "take", 120, "took {name} over from libvirt on {node}"),
        Step(GUEST, "give", 120, "gave {name} back to libvirt on {node}"),
        Step(GUEST, "autostart", 120, "let libvirt start {name} at boot on {node}"),
    ),
    "compose.inspect": (Step(COMPOSE, "inspect", 300),),
    "compose.prepare": (
        Step(COMPOSE, "install", HOUR_S, "wrote the units of the project {name} on {node}"),
        Step(COMPOSE, "fetch", DAY_S, "copied the images of the project {name} to {node}"),
        Step(COMPOSE, "adopt", HOUR_S, "let a unit stand for the containers of the project {name} on {node}"),
        Step(COMPOSE, "pause", HOUR_S, "stopped the project {name} on {node}"),
        Step(COMPOSE, "resume", HOUR_S, "started the project {name} on {node}"),
        Step(COMPOSE, "remove", HOUR_S, "removed the units of the project {name} from {node}"),
    ),
    "name.inspect": (Step(NAME, "inspect", 50),),
    "folders.inspect": (Step(FOLDERS, "inspect", LOOK_S),),
    "folders.examine": (Step(LEDGER, "examine", 300),),
    "volume.inspect": tuple(
        Step(VOLUME, name, 600) for name in ("inspect", "measure", "listen", "reach", "hang_up", "knock", "progress")
    ),
    "volume.prepare": (
        Step(VOLUME, "create", HOUR_S, "began to make the volume {name} on {node}"),
        Step(VOLUME, "make_key", HOUR_S, "gave the tunnel of the volume {name} its key on {node}"),
        Step(VOLUME, "tunnel", HOUR_S, "opened the tunnel of the volume {name} on {node}"),
        Step(VOLUME, "drop_tunnel", HOUR_S, "removed an unused tunnel of the volume {name} from {node}"),
        Step(VOLUME, "join", HOUR_S, "connected the volume {name} on {node}"),
        Step(VOLUME, "format", HOUR_S, "gave the volume {name} its file system on {node}"),
        Step(VOLUME, "guard", HOUR_S, "let units start only on the volume {name} on {node}"),
        Step(VOLUME, "unguard", HOUR_S, "let units start without the volume {name} on {node}"),
        Step(VOLUME, "copy_in", HOUR_S, "began to copy folders onto the volume {name} on {node}"),
        Step(VOLUME, "finish_in", HOUR_S, "began to copy the last changes onto the volume {name} on {node}"),
        Step(VOLUME, "tidy", HOUR_S, "set aside what was at the places of the volume {name} on {node}"),
        Step(VOLUME, "copy_out", HOUR_S, "began to copy folders from the volume {name} on {node}"),
        Step(VOLUME, "finish_out", HOUR_S, "began to copy the last changes from the volume {name} on {node}"),
        Step(VOLUME, "drop_copies", HOUR_S, "deleted unfinished copies of the volume {name} on {node}"),
        Step(VOLUME, "put_back", HOUR_S, "replaced the volume {name} by plain folders on {node}"),
        Step(VOLUME, "let_go", HOUR_S, "let the volume {name} do without some folders on {node}"),
        Step(VOLUME, "put_back_some", HOUR_S, "replaced some folders of the volume {name} by plain ones on {node}"),
        Step(VOLUME, "unguard_some", HOUR_S, "let some units start without the volume {name} on {node}"),
        Step(VOLUME, "enlarge", HOUR_S, "enlarged the disk of the volume {name} on {node}"),
        Step(VOLUME, "grow", HOUR_S, "began to let the volume {name} fill its disks on {node}"),
        Step(VOLUME, "compare", HOUR_S, "began to compare the copies of the volume {name} on {node}"),
        Step(VOLUME, "connect", HOUR_S, "let the volume {name} connect on {node}"),
        Step(VOLUME, "reconnect", HOUR_S, "let {node} fetch the blocks of the volume {name} that differ"),
        Step(VOLUME, "discard", HOUR_S, "gave up the changes of {node} to the volume {name} after a split brain"),
        Step(VOLUME, "check_whole", HOUR_S, "checked that the copy of the volume {name} on {node} is whole"),
        Step(VOLUME, "serve_alone", HOUR_S, "let the copy of the volume {name} on {node} serve alone"),
        Step(VOLUME, "fsck", HOUR_S, "began to repair the file system of the volume {name} on {node}"),
        Step(VOLUME, "save_file", HOUR_S, "began to save the deleted file of the volume {name} on {node}"),
        Step(VOLUME, "drop_disk", HOUR_S, "gave up the disk of the volume {name} on {node}"),
        Step(VOLUME, "pair", HOUR_S, "gave the volume {name} a new peer or way on {node}"),
        Step(VOLUME, "rename_peer", HOUR_S, "gave the volume {name} on {node} the new name of its peer"),
        Step(VOLUME, "cancel", HOUR_S, "ended the work on the volume {name} on {node}"),
        Step(VOLUME, "remove", HOUR_S, "removed the settings of the volume {name} from {node}"),
        Step(VOLUME, "destroy", HOUR_S, "removed the unused volume {name} from {node}"),
    ),
    "fencing.inspect": _FENCING_LOOKS,
    "fencing.prepare": (
        *_FENCING_LOOKS,
        Step(FENCING, "format_disk", 55, "formatted {disk} for fencing on {node}"),
        Step(FENCING, "softdog", 55, "loaded softdog on {node}"),
        Step(FENCING, "driver", 55, "made {node} load the driver of {watchdog} at each start"),
        Step(FENCING, "watch", 55, "started vigil-sbd for {disk} on {node}"),
    ),
    "access.inspect": (Step(ACCESS, "inspect", 50),),
    "database.inspect": (Step(DATABASE, "inspect", 50),),
    "database.room": (Step(DATABASE, "room", 50),),
    "database.prepare": (
        Step(DATABASE, "offer", HOUR_S, "prepared {service} on {node} as the first primary"),
        Step(DATABASE, "copy", DAY_S, "prepared {service} on {node} as a standby"),
        Step(DATABASE, "finish", HOUR_S, "ended the preparation of {service} on {node}"),
    ),
    "backup.inspect": tuple(Step(BACKUP, name, 300) for name in ("reach", "lacks", "list", "describe")),
    "backup.prepare": (
        Step(BACKUP, "create", 600, "created the repository {repository} from {node}"),
        Step(BACKUP, "sweep", HOUR_S, "removed what interrupted backups have left on {node}"),
        Step(BACKUP, "forget", WEEK_S, "checked the repository, and removed old backups, from {node}"),
    ),
    "backup.save": (Step(SAVING, "save", WEEK_S, "backed up {service} on {node}"),),
    "backup.prove": (Step(PROVING, "prove", WEEK_S, "restored the backup of {service} for a test on {node}"),),
    "backup.restore": (
        Step(RESTORING, "fetch", WEEK_S, "fetched the backup {backup} of {service} to {node}"),
        Step(RESTORING, "place", WEEK_S, "worked on the restore of {service} on {node}"),
        Step(RESTORING, "copy", WEEK_S, "copied from the backup {backup} of {service} to {to} on {node}"),
    ),
    "files.list": (Step(FILES, "list", 10 * LOOK_S),),
    "files.discard": (Step(FILES, "discard", DAY_S, "discarded kept files of {resource} on {node}"),),
    "files.restore": (
        Step(FILES, "restore", DAY_S, "restored kept files of {resource} on {node}"),
        Step(FILES, "give", DAY_S, "fetched kept files of {resource} from {node}"),
    ),
}
"""The steps, by the API method that offers them."""


def steps_of(program: Program) -> dict[str, Step]:
    return {step.name: step for steps in METHODS.values() for step in steps if step.program == program}


def reading_methods() -> frozenset[str]:
    return frozenset(method for method, steps in METHODS.items() if not any(step.changes for step in steps))
