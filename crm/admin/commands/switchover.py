"""Define the command that swaps the roles of a primary and a standby."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import ClassVar, Final

from lxml.etree import _Element

from crm.admin.commands.command import Author
from crm.admin.commands.costs import Cost, Kind
from crm.admin.commands.forms import Form
from crm.admin.commands.goals import Goal, Want
from crm.admin.commands.resources import OnResource
from crm.admin.verbs.target import Target
from crm.policy.replicas.records import PGSQL
lazy from crm.admin.commands import promotions
lazy from crm.admin.verbs.documents import DocumentTarget
lazy from crm.admin.verbs.replicas import catching_up, databases
lazy from crm.admin.verbs.replicas.switchover import Switch, planned, switch_over

LIMIT_S: Final = 60
"""Default time for the standby to catch up."""


@dataclass(frozen=True, kw_only=True)
class Switchover(OnResource["Switch"]):
    """Makes a standby the primary, when it has caught up. `tell` gets what the command waits for.

    The methods import the verb themselves, because it loads the policy engine.
    """

    forms: ClassVar = (
        Form("resource switchover RESOURCE [NODE]", "Switch the primary of {resource}"),
        Form("resource switchover RESOURCE [NODE] --timeout LIMIT_S"),
    )

    data_loss: ClassVar[Kind | None] = None
    waits: ClassVar = True
    relocates: ClassVar = True

    limit_s: float = LIMIT_S
    tell: Callable[[str], object] | None = field(default=None, compare=False)

    def run(self, target: Target, author: Author) -> Switch:
        return switch_over(target, self.resource, self.node, self.limit_s, self.tell)

    def assume(self, copy: DocumentTarget) -> None:
        planned(copy.load(), self.resource, self.node).begin(copy)

    def goals(self, cib: _Element) -> Iterator[Goal]:
        yield Goal(Want.NOT_DOWN, self.resource)

    def own_costs(self, cib: _Element) -> Iterator[Cost]:
        for data, nodes in catching_up.successors(cib, self.assume):
            unmeasured = (node for node in nodes if data.on(node).unmeasured)
            yield from (Cost.named(Kind.DATA, promotions.lacking_data(data, node)) for node in unmeasured)
            if data.agent == PGSQL:
                locked = f"{PGSQL} does not let the old primary follow until you replace its data"
                yield Cost(Kind.UNPROTECTED, f"{data.clone.id}: {locked} (crm help recipes/postgresql-debian-agents).")

    def live_costs(self, cib: _Element, cluster: Target) -> Iterator[Cost]:
        return (Cost(Kind.LONG_WRITE, text) for text in databases.long_writes(cluster, cib, self.resource))
