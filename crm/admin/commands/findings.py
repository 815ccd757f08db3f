"""Define the commands that accept a finding of health, and take that back."""

import re
import time
from dataclasses import dataclass
from typing import ClassVar

from lxml.etree import _Element

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.commands.command import Author, Command
from crm.admin.commands.forms import Form
from crm.admin.verbs.constraints import moves
from crm.admin.verbs.resources import state_in
from crm.admin.verbs.target import Target, edit
from crm.cib.records import acceptances, local_data
lazy from crm.policy.constraints import held_back
lazy from crm.policy.replicas import accepted_stores, folders


def _end_wait(cib: _Element, finding: str) -> bool:
    """Let a service go on without the data on one node, if that is the finding.

    Nothing is stored, because an acceptance would also give up what the service writes on its next node.
    """
    if not local_data.read(cib):
        return False
    state = state_in(cib)
    holds = [each for each in held_back.read(state) if each.finding == finding]
    held_back.lift(state, holds)
    return bool(holds)


@dataclass(frozen=True)
class Accept(Command[str]):
    """Turns the finding with this id into a notice. The result is the end, or "" without a `lifetime`."""

    forms: ClassVar = (
        Form("cluster accept FINDING", "Accept this finding", caution="The fault stays, and no alert tells of it."),
        Form("cluster accept FINDING --for LIFETIME", "Accept this finding for {lifetime}"),
    )

    finding: str
    lifetime: str = ""

    def run(self, target: Target, author: Author) -> str:
        if not re.fullmatch(r"[a-z-]+-[0-9a-f]+", self.finding):
            raise ApiError(errors.BAD_REQUEST, f"{self.finding!r} is no finding; expected an id of crm cluster accept")
        now_s = int(time.time())
        until = moves.end_of(self.lifetime, now_s) if self.lifetime else ""

        def accept(cib: _Element) -> None:
            nonlocal until
            if _end_wait(cib, self.finding):
                until = "it runs on another node"
                return
            acceptances.put(cib, self.finding, until or acceptances.FOREVER, now_s)
            if self.finding not in acceptances.read(cib, now_s):
                raise ApiError(errors.BAD_REQUEST, f"{self.lifetime!r} is over; expected a time such as 2h or 7d")

        edit(target, accept, author.program)
        return until


@dataclass(frozen=True)
class Unaccept(Command[None]):
    """Lets an accepted finding count again."""

    forms: ClassVar = (Form("cluster unaccept FINDING", "Let this finding count again"),)

    finding: str

    def run(self, target: Target, author: Author) -> None:
        def withdraw(cib: _Element) -> None:
            former = accepted_stores.former_ids(state_in(cib)) if self.finding.startswith(folders.STORE_CODE) else {}
            for each in (self.finding, *(name for name, present in former.items() if present == self.finding)):
                acceptances.remove(cib, each, int(time.time()))

        edit(target, withdraw, author.program)
