"""The parameters of a resource for its page: their descriptions and values."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from lxml import etree

from agents.common import secrecy
from agents.runner.metadata import PRIVATE_NAMES, SUPPLIED, AgentMetadata, Parameter
from crm.admin.verbs.secrecy import Secrets
from crm.admin.verbs.secrets import MARK
from crm.cib.settings import Reader
from crm.console.forms.resources import described

_UNKNOWN: Final = Parameter("")
"""Description of a parameter that is missing in the agent's metadata."""


@dataclass(frozen=True, slots=True)
class Setting:
    """A parameter of a resource.

    `value` is None if the default applies. `secret`: the value is hidden. `stashed`: it is stored outside the CIB.
    """

    name: str
    value: str | None
    default: str
    help: str
    secret: bool
    required: bool
    choices: tuple[str, ...] = ()
    stashed: bool = False


def settings(
    given: Mapping[str, str], about: AgentMetadata | None, declared: Collection[str] = ()
) -> Iterator[Setting]:
    """Yield the parameters that are set, then the other parameters of the agent. Private values are hidden."""
    known = dict(about.parameters) if about is not None else {}
    fence = about is not None and about.agent.standard == "stonith"
    for name in (*given, *(name for name in known if name not in given)):
        parameter, value = known.get(name, _UNKNOWN), given.get(name)
        if value is None and (parameter.deprecated or (fence and name in SUPPLIED)):
            continue
        secret = (parameter.private and name not in PRIVATE_NAMES) or value == MARK
        secret |= secrecy.is_secret(name, value or "", declared)
        yield Setting(
            name,
            value and ("" if secret else secrecy.shown(name, value)),
            parameter.default or "",
            " ".join((parameter.longdesc or parameter.shortdesc).split()),
            secret,
            parameter.required,
            parameter.choices,
            value == MARK,
        )


def of_resource(element: etree._Element | None) -> list[Setting]:
    """Return the parameters of a primitive; none for groups and clones."""
    if element is None:
        return []
    given = Reader(element).parameters(element)
    declared = Secrets(element.getroottree().getroot()).declared(element.get("id", ""))
    return list(settings(given, described(element), declared))
