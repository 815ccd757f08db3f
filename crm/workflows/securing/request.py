"""What the user has asked for, and what each step gets."""

from collections.abc import Callable
from dataclasses import dataclass

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from crm.admin.verbs import values
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.target import Target
from crm.health.exposures import COMMAND
from crm.policy.model import ClusterState
from crm.workflows.driver.plan import Report, Run


@dataclass(frozen=True, slots=True)
class Request:
    """`restart` restarts the servers of a database one after the other, as `crm database restart` does."""

    names: tuple[str, ...]
    restart: Callable[[Run, str], Report]
    limit_s: int
    listen: tuple[str, ...] = ()
    clients: str = ""

    def line(self, *names: str) -> str:
        """Return the command for these resources."""
        listen = (word for each in self.listen for word in ("--listen", each))
        return command_line((*COMMAND, *names, *listen, *(("--clients", self.clients) if self.clients else ())))


@dataclass(frozen=True, slots=True)
class Subject:
    """One exposed resource in its cluster."""

    name: str
    request: Request
    target: Target
    state: ClusterState

    @property
    def line(self) -> str:
        return self.request.line(self.name)


def set_parameters(wanted: dict[str, dict[str, str]], cib: _Element) -> None:
    """Write parameters, by resource, as the edit of a plan."""
    document = DocumentTarget(cib, check=False)
    for resource, parameters in wanted.items():
        for name, value in parameters.items():
            values.put(document, resource, name, value, everywhere=True)
