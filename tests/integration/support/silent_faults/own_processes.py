"""The rows of the table for Vigil's own processes: each one hangs, is killed, or cannot start, on each node."""

from dataclasses import dataclass
from enum import StrEnum

from agents.common.code_root import CODE_ROOT
from silent_faults import workloads
from silent_faults.workloads import Workload


class Trouble(StrEnum):
    HUNG = "hung"
    KILLED = "killed"
    UNABLE = "unable-to-start"


@dataclass(frozen=True)
class Part:
    """`process` is a word for `crm lab hang`. Without the file `code`, the process cannot start."""

    name: str
    process: str
    code: str
    unable: str = ""
    """A pattern for the finding while it cannot start."""
    told: str = ""
    """Its name in the event `helper_replaced`."""
    fenced_if: tuple[Trouble, ...] = ()
    is_replaced_if_hung: bool = True
    is_keeper: bool = False

    def damage(self) -> tuple[str, str]:
        """Return a shell line that damages its code, and the repair. The mount exists only in that node."""
        file = CODE_ROOT / self.code
        return f"echo '(' > /run/damaged.py; mount --bind /run/damaged.py {file}", f"umount {file} || true"


def keeper(package: str, unable: str = "operation-failed") -> Part:
    code = f"agents/{package.replace('.', '/')}/keeper.py"
    return Part("keeper", f"{package}.keeper", code, unable, "the keeper of", is_keeper=True)


PARTS: dict[Workload, tuple[Part, ...]] = {
    workloads.UNIT: (
        Part("worker", "vigil-policy", "crm/daemon/scheduler/worker.py", "daemon-down.*worker", "the policy worker"),
        Part("warm", "vigil-warm", "crm/shell/forkserver/process.py", told="the warm process"),
        Part("observer", "units.writes", "agents/services/units/writes/observer.py", "cannot start", "the observer"),
        Part("vigild", "vigild", "crm/daemon/supervisor.py", "daemon-down", is_replaced_if_hung=False),
        Part("crm", "vigil-crm", "crm/daemon/main.py", "node-", fenced_if=(Trouble.UNABLE,)),
        Part("messaging", "-m messaging", "messaging/__main__.py", "node-", fenced_if=(Trouble.HUNG, Trouble.UNABLE)),
    ),
    workloads.FOLDER: (keeper("storage.mirror"),),
    workloads.PROJECT: (keeper("services.compose", "vigil-images-shop.service does not run"),),
    workloads.POSTGRESQL: (keeper("databases.postgresql"),),
    workloads.MARIADB: (keeper("databases.mariadb"),),
}
