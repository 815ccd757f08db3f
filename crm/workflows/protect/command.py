"""Has all options of `crm protect`, and chooses the plan for what a user has typed in the shell or in the console."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from typing import Annotated, Final

from crm.workflows.protect.access.request import AccessRequest
from crm.workflows.protect.data.request import DataRequest
from crm.workflows.protect.guests.request import GuestRequest
from crm.workflows.protect.options import Kind, Option, Request, Typed, options_of
from crm.workflows.protect.request import LeaveRequest, ProtectRequest
lazy from agents.services.guests.facts import CONTAINER, MACHINE
lazy from crm.admin.editing.configuration import Configuration
lazy from crm.admin.verbs.target import Target
lazy from crm.workflows.driver.plan import Work
lazy from crm.workflows.protect import following, preparing
lazy from crm.workflows.protect.compose.request import UNKNOWN_UNIT, ComposeRequest
lazy from crm.workflows.protect.data import adopt
lazy from crm.workflows.wizards.recipes import WizardError

SUBJECTS: Final = frozendict(
    {Kind.UNITS: "units", Kind.MACHINES: "--vm", Kind.CONTAINERS: "--container", Kind.PROJECTS: "--compose"}
)
"""The option that names what is protected."""


@dataclass(frozen=True, slots=True)
class Command(Request):
    """The options that belong to no single request."""

    units: Annotated[tuple[str, ...], Option(
        "units [UNIT]...", "systemd units, in the order of their start.", "Units", Kind.UNITS,
        hint="such as shop.service",
    )] = ()  # fmt: skip
    vm: Annotated[str, Option(
        "--vm NAME", "A virtual machine of libvirt.", "Name", Kind.MACHINES,
        note="A machine that libvirt has on one of the nodes", key="name",
    )] = ""  # fmt: skip
    container: Annotated[str, Option(
        "--container NAME", "A container of podman.", "Name", Kind.CONTAINERS,
        note="A container of podman, or the name for a new one", key="name",
    )] = ""  # fmt: skip
    compose: Annotated[str, Option(
        "--compose FOLDER", "The running Compose projects in it, with data and images.", "Folder", Kind.PROJECTS,
        hint="such as /srv/paperless", note="A project runs from there, or several from folders below it", key="folder",
    )] = ""  # fmt: skip
    no_check: Annotated[
        bool, Option("--no-check", "Remove the service's checks.", "Remove the checks", Kind.WITH_ADDRESS)
    ] = False
    as_proposed: Annotated[bool, Option(
        "--as-proposed", "Has no effect: what the command finds always follows.", kinds=Kind.UNITS,
        no_field="only scripts for 0.6.0 have it",
    )] = False  # fmt: skip


_ORDER: Final = (
    "units --ip --check --no-check --name --node --folder --no-folder --exclude --source --reload-on --reload-with "
    "--vm --live --container --image --publish --volume --env --needs --restart-with --beside --no-needs --leave "
    "--no-leave --as-proposed --test --data --data-size --data-device --trusted-network --probe-port --dns-name "
    "--dns-address --dns-key --dns-server --dns-resolver --dns-ttl --dns-command --compose --cron"
)
"""The order in the help and in the forms. An option that is not named here comes after these."""
_FOUND: Final = {
    each.flag: each
    for part in (Command, ProtectRequest, GuestRequest, DataRequest, LeaveRequest)
    for each in options_of(part)
}
OPTIONS: Final = frozendict({flag: _FOUND[flag] for flag in (*_ORDER.split(), *_FOUND)})


def planner(
    typed: Typed, dns_key: str = "", ids: Mapping[str, str] = frozendict()
) -> Callable[[Target, Configuration], Work]:
    """Return the function that makes the plan. Raise WizardError.

    `dns_key`: the key itself. `ids`: those of `ProtectRequest`.
    """
    kind, command = _kind_of(typed), Command().filled(typed)
    if command.no_check:
        typed = {**typed, "--check": ()}
    data = DataRequest().filled(typed)
    data = data.checked(finds_folders=kind is Kind.PROJECTS)
    if kind not in Kind.SERVICES:
        guest = GuestRequest(MACHINE if command.vm else CONTAINER, command.vm or command.container)
        files = typed if "--folder" in typed else {flag: value for flag, value in typed.items() if flag != "--source"}
        # The trusted network of a machine is for its migrations, and that of a container for its volume.
        if command.vm:
            return partial(adopt.plan, wish=guest.filled(files), data=replace(data, trusted=""))
        return partial(adopt.plan, wish=replace(guest.filled(files), trusted=""), data=data)
    wish = (
        ProtectRequest(command.units or (UNKNOWN_UNIT,), access=AccessRequest(key=dns_key), ids=ids)
        .filled(typed)
        .checked()
    )
    if data.folders and not wish.folders.added:
        wish = replace(wish, folders=replace(wish.folders, source=""))
    if command.compose:
        return partial(preparing.plan_projects, wish=ComposeRequest(command.compose, wish, data))
    return partial(following.plan, wish=wish, data=data, leave=LeaveRequest().filled(typed).checked())


def _kind_of(typed: Typed) -> Kind:
    """Raise WizardError if the options do not fit together."""
    kinds = [kind for kind, flag in SUBJECTS.items() if typed.get(flag)]
    if len(kinds) != 1:
        raise WizardError("expected either units, or --vm NAME, or --container NAME, or --compose FOLDER")
    for option in (OPTIONS[flag] for flag in typed if kinds[0] not in OPTIONS[flag].kinds):
        allowed = " or ".join(SUBJECTS[each] for each in option.kinds)
        raise WizardError(f"{option.usage.split()[0]} is only for {allowed}. {option.elsewhere}".removesuffix(". "))
    if "--check" in typed and "--no-check" in typed:
        raise WizardError("--check and --no-check contradict each other")
    if kinds == [Kind.CONTAINERS] and "--source" in typed and not typed.keys() & {"--data", "--folder"}:
        raise WizardError("for a container, --source needs --data FOLDER or --folder PATH")
    return kinds[0]
