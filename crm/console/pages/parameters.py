"""The page with the parameters of a resource: their descriptions and values, and a form to change them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from aiohttp import web

from agents import secrecy
from agents.metadata import PRIVATE_NAMES, SUPPLIED, AgentMetadata, Parameter
from crm.api import errors
from crm.api.errors import ApiError
from crm.verbs import agents
from crm.verbs.secrecy import Secrets
from crm.verbs.secrets import MARK
from crm.verbs.target import read

if TYPE_CHECKING:
    from lxml import etree

    from crm.console.web import Console, Visitor
    from crm.verbs.target import Target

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
    given = {pair.get("name", ""): pair.get("value", "") for pair in element.iterfind("instance_attributes/nvpair")}
    declared = Secrets(element.getroottree().getroot()).declared(element.get("id", ""))
    return list(settings(given, described(element), declared))


def described(element: etree._Element) -> AgentMetadata | None:
    """Return the agent's description of itself; None if this node does not have the agent."""
    names = (element.get("class"), element.get("provider"), element.get("type"))
    try:
        return agents.describe(agents.parse(":".join(filter(None, names))))
    except ApiError:
        return None


async def show(console: Console, request: web.Request, visitor: Visitor) -> web.StreamResponse:
    """Show a form with the parameters of a resource. The form leads to the plan of the change."""
    name = request.match_info["name"]

    def ask(target: Target) -> list[Setting]:
        element = next((each for each in read(target).iter("primitive") if each.get("id") == name), None)
        if element is None:
            raise ApiError(errors.NOT_FOUND, f"there is no resource {name} with parameters")
        return of_resource(element)

    found = await console.daemon.verb(visitor.session, ask)
    body = console.html.render("parameters.html", resource=name, settings=found, csrf=visitor.csrf)
    return console.page(request, visitor, f"Parameters of {name}", body)


def changes(form: Mapping[str, object]) -> tuple[tuple[str, str], ...]:
    """Return the parameters that the user has changed in a form.

    `was.NAME` has the value that the field had at first. So changes that others made in the meantime are kept.
    """
    fields = {name.removeprefix("p."): str(value) for name, value in form.items() if name.startswith("p.")}
    return tuple((name, value) for name, value in fields.items() if value != form.get(f"was.{name}"))
