"""ocf:vigil:Volume: mounts the folders of a service from its volume."""

import os
import shlex
from pathlib import Path

from agents.runner.host import StepError
from agents.sdk import Agent, AgentFailure, Misconfigured, State, parameter
from agents.storage.drbd import content, facts, file_system, jobs, mounts, owners


class Volume(Agent):
    """Mounts the folders of a service from a volume that `crm protect --data` has made.

    Files keep the names of their owners, also where these have other ids. What lies at a folder's place is renamed
    before the mount. A file system with errors is checked first. The stop ends all processes that still use the volume.
    """

    timeouts = {"start": 300, "stop": 300, "monitor": 60}  # noqa: RUF012 - the base class declares it
    interval = 20
    programs = ("mount", "umount")
    volume: str = parameter("The name of the volume", unique=True)
    device: str = parameter("Its DRBD device", unique=True)
    folders: str = parameter("The folders, with the quotes of a shell. None while the data are copied", default="")

    def validate(self) -> None:
        try:
            facts.Order(self.volume, shlex.split(self.folders), device=self.device)
        except ValueError as error:
            raise Misconfigured(str(error)) from None

    def start(self) -> None:
        try:
            with jobs.alone(self.volume):
                mounts.release(self.device, self.log)  # Half a start may have mounted it without the owners.
                content.thaw(self.volume)
                self._mount()
        except StepError as error:
            raise AgentFailure(str(error)) from None

    def stop(self) -> None:
        mounts.release(self.device, self.log)
        content.remove_places(self.volume, shlex.split(self.folders))

    def monitor(self) -> State:
        if not mounts.is_held(self.device):
            return State.STOPPED
        root, folders = content.root_of(self.volume), shlex.split(self.folders)
        if missing := {str(root), *folders}.difference(mounts.points(self.device)):
            raise AgentFailure(f"{min(missing)} is not mounted")
        if refusal := file_system.refusal(self.volume, root):
            raise AgentFailure(f"the file system of the volume takes no writes ({refusal}); dmesg says why")
        was_frozen = content.is_frozen(self.volume)  # `crm unprotect` may begin or end that meanwhile.
        for each in folders:
            if Path(each).stat().st_dev != root.stat().st_dev:
                raise AgentFailure(f"another mount hides the volume at {each}")
            if os.statvfs(each).f_flag & os.ST_RDONLY and not (was_frozen or content.is_frozen(self.volume)):
                raise AgentFailure(f"{each} is mounted read-only")
        return State.RUNNING

    def _mount(self) -> None:
        root, folders = content.root_of(self.volume), shlex.split(self.folders)
        root.mkdir(parents=True, exist_ok=True)
        self._mount_checked(root)
        file_system.refusal_file(self.volume).unlink(missing_ok=True)
        content.forget_omitted(self.volume, folders)
        seal = content.seal_of(self.volume)
        if lacking := [each for each in folders if each not in seal.get("folders", ())]:
            raise AgentFailure(f"the volume has no complete copy of {lacking[0]}")
        if omitted := content.used_folders(self.volume).difference(folders):
            raise AgentFailure(f"the volume has the current data of {min(omitted)}; add that to the parameter folders")
        owners.remount(root, seal)
        if folders:
            content.mark_used(self.volume, folders)
        for each in folders:
            source = content.stored(self.volume, each)
            if kept := content.set_aside(Path(each), source):
                self.log(f"what was in {each} is now in {kept}")
            self.run("mount", "--bind", source, each)

    def _mount_checked(self, root: Path) -> None:
        """Mount the file system, after a check if it has errors. Their mark may be in the journal until a mount."""
        command = ("mount", "-t", "ext4", "-o", "errors=remount-ro", self.device, root)
        if not file_system.has_errors(self.device):
            self.run(*command, check=False)
            if mounts.is_held(self.device) and not file_system.has_errors(self.device):
                return
            mounts.release(self.device, self.log)
        try:
            file_system.check(self.device)
        except StepError as error:
            text = f"its file system has errors that need a person:  crm data repair {self.volume}"
            file_system.refusal_file(self.volume).touch()
            self.log(f"e2fsck: {error}", "ERROR")
            raise AgentFailure(text) from None
        self.log("the file system had errors, and e2fsck has repaired them", "WARNING")
        self.run(*command)
