"""ocf:vigil:VirtualMachine: runs a machine of libvirt and QEMU. `agents.services.guests` has its parts.

Theory of operation. Monitor and stop need only the machine's name: no file, no definition and no libvirtd. So they
never miss a running machine, and a stopped libvirtd gets no node fenced. The care for the definition never fails them.
"""

import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import ClassVar, Final

from agents.common.foreign_text import command_line
from agents.common.linux import presence
from agents.common.process.waiting import poll
from agents.sdk import Agent, AgentFailure, State, parameter
from agents.sdk.agent import cluster_tool, meta
from agents.sdk.errors import say_reason
from agents.services.guests import migration, migration_way
from agents.services.guests.definition import Definition, unpack
from agents.services.guests.domain import LOOK_S, Domain, Phase
from agents.services.guests.programs import ANSWER_S, REMOTE, call, virsh

PRESS_AGAIN_S: Final = 10
"""A guest that still boots does not notice the power button."""
SHUTDOWN_SHARE: Final = 0.7
"""Part of the stop's timeout that the guest has for its shutdown."""
MIGRATION_SHARE: Final = 0.85
_FAILURES: Final = {
    Phase.CRASHED: "the guest has crashed",
    Phase.HUNG: "the guest hangs, and its watchdog has paused it",
    Phase.LEFT: "the machine is paused after a migration that was cut off at its end",
}


class VirtualMachine(Agent):
    """Runs a virtual machine of libvirt and QEMU, whose definition is kept in the cluster.

    crm protect --vm NAME creates the resource. An edit with virsh or virt-manager reaches the cluster with the next
    monitor.
    """

    timeouts: ClassVar[Mapping[str, int]] = {
        "start": 120,
        "stop": 300,
        "monitor": 90,
        "reload-agent": 90,
        "migrate_to": 1800,
        "migrate_from": 90,
    }
    programs = ("virsh",)
    name: str = parameter("The machine's name in libvirt", unique=True)
    definition: str = parameter("Its XML, as from: gzip | base64 -w0", default="", reloadable=True, private=True)
    migration_uri: str = parameter("libvirt on the target. %n is that node's name", default=REMOTE, reloadable=True)
    migration_options: str = parameter(
        "Options of virsh migrate. %n is the target's name", default=migration_way.OPTIONS, reloadable=True
    )
    trusted_addresses: str = parameter(
        "NODE=ADDRESS for each node of a network in which migrations need no tunnel", default="", reloadable=True
    )

    def validate(self) -> None:
        if self.ocf_action == "validate-all":
            unpack(self.definition, self.name)

    def start(self) -> None:
        if Domain(self.name).phase() is not Phase.OFF:
            raise AgentFailure("the machine is here already, but has crashed or is in a migration")
        self._update()
        Definition(self.name).set_memory_aside()
        virsh("start", "--force-boot", "--domain", self.name, limit_s=self.timeout_s)

    def stop(self) -> None:
        domain, press_at = Domain(self.name), time.monotonic()
        for left_s in poll(self.timeout_s * SHUTDOWN_SHARE, LOOK_S):
            if not (left_s and domain.phase().can_shut_down):
                break
            if time.monotonic() >= press_at:
                self._ask_to_shut_down(domain)
                press_at = time.monotonic() + PRESS_AGAIN_S
        if domain.pid():
            self.log("the guest has not shut down, so it is switched off", "WARNING")
            with suppress(AgentFailure):
                virsh("destroy", "--domain", self.name, limit_s=self._ask_s)
            domain.kill()

    def monitor(self) -> State:
        phase, recurring = Domain(self.name).phase(), meta("interval") not in ("", "0")
        if phase in _FAILURES:
            raise AgentFailure(_FAILURES[phase])
        if phase is Phase.ARRIVING and self.ocf_action != "stop":
            return State.STOPPED
        if phase is Phase.OFF:
            self.file("process").unlink(missing_ok=True)
            if self.ocf_action in ("stop", "monitor") and not recurring:
                self._withdraw()
            return State.STOPPED
        self._note_process()
        if recurring and not self._follow():
            return State.DEGRADED
        if recurring and phase is Phase.SUSPENDED:
            say_reason(f"somebody has paused it. To go on:  {command_line(('virsh', 'resume', self.name))}")
            return State.DEGRADED
        if phase is Phase.NO_DISK:  # A restart would lose its memory, and find the same full disk.
            say_reason(
                f"an error of a disk has paused it. After the repair:  {command_line(('virsh', 'resume', self.name))}"
            )
            return State.DEGRADED
        if phase is Phase.TORN:  # libvirt can still complete the migration.
            say_reason(
                f"its migration by post-copy has failed. See:  {command_line(('virsh', 'domjobinfo', self.name))}"
            )
            return State.DEGRADED
        if recurring and phase is Phase.STALLED:
            say_reason(
                f"libvirt has paused it. For the reason:  {command_line(('virsh', 'domstate', '--reason', self.name))}"
            )
            return State.DEGRADED
        return State.RUNNING

    def reload(self) -> None:
        with self._harmless():
            self._update()

    def migrate_to(self) -> None:
        target = meta("migrate_target")
        way = {"migration_options": self.migration_options, "trusted_addresses": self.trusted_addresses}
        try:
            options = migration_way.words_for(way, meta("migrate_source"), target)
            uri = self.migration_uri.replace("%n", target)
            migration.migrate(self.name, uri, options, self.timeout_s * MIGRATION_SHARE, self._tell)
        except (AgentFailure, ValueError) as failure:
            raise AgentFailure(f"to {target}: {failure}") from None
        finally:
            self._tell(None)

    def migrate_from(self) -> None:
        if not self.monitor().runs:
            raise AgentFailure("the machine has not arrived")
        self.reload()

    @property
    def _ask_s(self) -> float:
        """Time for one call in a stop. A libvirtd that hangs must not make the stop late."""
        return min(ANSWER_S, self.timeout_s / 30)

    def _ask_to_shut_down(self, domain: Domain) -> None:
        # A migration by hand would let the machine escape, and a paused guest notices nothing.
        for command in ("domjobabort", "resume"):
            with suppress(AgentFailure):
                if domain.phase().can_shut_down:
                    virsh(command, "--domain", self.name, limit_s=self._ask_s)
        try:
            virsh("shutdown", "--domain", self.name, limit_s=self._ask_s)
        except AgentFailure:
            domain.press_power_button()

    def _update(self) -> None:
        """Give libvirt the cluster's definition, unless it has that one or an edit of it."""
        local = Definition(self.name)
        if not local.comes_from(self.definition):
            local.install(self.definition)
        local.end_autostart()

    def _note_process(self) -> None:
        """Have all nodes probed if a person has started the machine anew. The former one may have migrated first."""
        note, pid = self.file("process"), str(Domain(self.name).pid())
        with suppress(AgentFailure, OSError):
            known = note.read_text() if presence.exists(note) else ""
            if pid in (known, "0"):
                return
            note.write_text(pid)
            if known and self.ocf_action == "monitor":
                self.log("somebody has started it anew, so the cluster looks for a second copy", "WARNING")
                call(cluster_tool("crm_resource"), "--refresh", "-r", self.instance)

    def _follow(self) -> bool:
        """Deal with what a person has done to the running machine. Return whether that has succeeded."""
        local = Definition(self.name)
        with self._harmless():
            local.end_autostart()
            if local.is_edited:
                self._publish(local)
            elif not local.is_known:
                local.install(self.definition)
            return True
        return False

    def _withdraw(self) -> None:
        """Remove the definition of a machine that does not run here. Its last edit counts, unless there is a newer."""
        local = Definition(self.name)
        with self._harmless():
            if local.is_edited and local.comes_from(self.definition):
                self._publish(local)
            local.remove()

    def _publish(self, local: Definition) -> None:
        version, packed = local.version(), local.read()
        call(cluster_tool("crm_resource"), "-r", self.instance, "--set-parameter", "definition", "-v", packed)
        local.agree(version, packed)
        self.log("the edited definition now holds for all nodes")

    def _tell(self, percent: int | None) -> None:
        """Set the node attribute from which the status takes the progress."""
        change = ("--delete",) if percent is None else ("--update", str(percent))
        with suppress(AgentFailure):
            call(cluster_tool("attrd_updater"), "--name", f"#migrated-{self.instance}", *change)

    @contextmanager
    def _harmless(self) -> Iterator[None]:
        try:
            yield
        except (AgentFailure, OSError) as error:
            self.log(f"libvirt's definition and the cluster's may differ: {error}", "WARNING")
