"""A step's view of its cluster. It takes folders and credentials from its own daemon, and never from a client."""

import time
from collections.abc import Mapping
from functools import cached_property
from pathlib import Path
from typing import Any

from lxml.etree import _Element

from agents.backup import layout
from agents.backup.layout import Backup
from agents.backup.repository import SECRETS, Repository
from agents.backup.restic import Restic
from agents.backup.scratch import Scratch
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.runner.host import StepError
from crm.admin.verbs import backups, secrets
from crm.admin.verbs.backups import Entry, Settings
from crm.admin.verbs.resources import state_of
from crm.admin.verbs.target import Target, edit, read
from crm.cib.records import backups as records
from crm.cib.records.backups import Note, Topic
from crm.workflows.backup import orders


class Site:
    def __init__(self, target: Target, job: Mapping[str, Any]) -> None:
        self.target, self.run_dir, self.node = target, Path(job["run_dir"]), orders.this_node(target)
        self.cib, self._is_patient = read(target), job["reason"] == layout.Reason.SCHEDULE

    @cached_property
    def settings(self) -> Settings:
        return orders.need_settings(self.cib)

    @cached_property
    def scratch(self) -> Scratch:
        made = Scratch(self.settings.scratch)
        made.prepare()
        return made

    @cached_property
    def restic(self) -> Restic:
        if lacking := self.list_lacking_secrets():
            raise StepError(f"it lacks the repository's {lacking[0]}. On a node that has that:  cibsecret sync")
        given = {name: self.settings.parameters.get(name, "") for name in (*SECRETS, "region")}
        given |= {name: secrets.value_of(self.target, self.settings.id, name) for name in self.settings.stashed}
        repository = Repository(self.settings.repository, **given)
        return Restic(repository, self.scratch.cache, self.settings.site, self.node, self._list_dead, self._is_patient)

    @property
    def node_id(self) -> str:
        nodes = self.cib.iterfind("configuration/nodes/node")
        return next((each.get("id", "") for each in nodes if each.get("uname") == self.node), "")

    def list_lacking_secrets(self) -> list[str]:
        found = []
        for name in self.settings.stashed:
            try:
                secrets.value_of(self.target, self.settings.id, name)
            except ApiError as error:
                if error.code != errors.NOT_FOUND:
                    raise
                found.append(name)
        return found

    def find_entry(self, name: str) -> Entry:
        return orders.choose_entries(self.cib, [name])[0]

    def list_backups(self) -> list[Backup]:
        """Return those of all sites."""
        return layout.list_backups(self.restic.list_snapshots())

    def find_backup(self, identity: str) -> Backup:
        if found := next((each for each in self.list_backups() if each.id == identity), None):
            return found
        raise StepError(f"the repository has no backup {identity}; see:  crm backup list")

    def need_source(self, entry: Entry) -> None:
        if entry.has_data and backups.find_source(state_of(self.target), entry) != self.node:
            raise StepError(f"it is not known to have the current data of {entry.name}")

    def note(self, topic: Topic, failure: Topic, name: str, text: str, time_s: int = 0) -> None:
        """Store a success, which ends the failure of the same work."""

        def write(cib: _Element) -> None:
            now = backups.find_settings(cib)
            if now and (now.site, now.repository) == (self.settings.site, self.settings.repository):
                records.write(cib, topic, name, Note(time_s or int(time.time()), text))
                records.write(cib, failure, name, None)

        edit(self.target, write, records.CLIENT)

    def _list_dead(self) -> list[str]:
        state = state_of(self.target)
        is_certain = state.quorate and state.options.fencing_enabled
        return [each.name for each in state.nodes if is_certain and not (each.online or each.unclean or each.pending)]
