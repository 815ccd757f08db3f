"""Ask and print for `crm fencing setup`. `crm.workflows.fencing` decides."""

import getpass
import sys
from dataclasses import replace
from typing import Final

from agents.providers.table import PROVIDERS
from crm.admin.commands.costs import Cost, Kind
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.target import Target
from crm.shell import run_workflow, textfile
from crm.shell.session import ShellError
from crm.shell.shell import Shell
from crm.workflows.driver.plan import Report, Work
from crm.workflows.fencing import planning, rented, survey, watchdogs, ways
from crm.workflows.fencing import work as set_up
from crm.workflows.fencing.survey import Site
from crm.workflows.fencing.ways import Request, Way

COLOURS: Final = {"warning": "yellow", "ok": "green"}
UNCHANGED: Final = "nothing was changed"


def can_ask(shell: Shell) -> bool:
    return sys.stdin.isatty() and not shell.force


def choose(shell: Shell) -> Way:
    """Print the ways, and return the one that a person chooses. Raise ShellError if nobody can be asked."""
    site = survey.look(shell.live)
    offers = site.offers()
    usable = [each.way for each in offers if not each.obstacles]
    shell.say(f"Ways to fence {', '.join(site.machines)}:")
    for number, offer in enumerate(offers, 1):
        shell.say(f"  {'-' if offer.obstacles else number}  {offer.way.name:<9} {offer.way.title}")
        lines = [f"not possible on {each}" for each in offer.obstacles]
        for line in lines or [offer.remark, *(() if can_ask(shell) else (_usage(site, offer.way),))]:
            shell.say(f"{'':15}{line}")
    if not can_ask(shell):
        raise ShellError(f"{UNCHANGED}: name one of these ways, or run the command at a terminal")
    known = {word: way for number, way in enumerate(usable, 1) for word in (str(number), way.name)}
    while (answer := _typed(shell, "Which way?").lower()) not in known:
        shell.warn(f"expected a number from 1 to {len(usable)}, or the name beside it")
    return known[answer]


def _usage(site: Site, way: Way) -> str:
    if way.is_rented:
        return rented.usage(PROVIDERS[way.name])
    words = [f"{name}={way.place}" for name in site.machines if way.has_devices]
    if way is ways.DISK:
        words.append("--disk DEVICE")
    elif way is ways.WATCHDOG:
        words += [] if site.has_third_vote else ["--arbiter HOST --certificate FILE   (or --disk DEVICE)"]
    elif way is not ways.PLUG:
        words.append("--user USER --password-file FILE")
    return " ".join(("crm fencing setup", way.name, *words))


def completed(shell: Shell, request: Request) -> Request:
    """Return the request with a person's answers for what it lacks."""
    if not can_ask(shell):
        return request
    return _with_account(shell, request) if request.way.is_rented else _with_places(shell, request)


def _with_places(shell: Shell, request: Request) -> Request:
    way = request.way
    if request.places if way.has_devices else request.arbiter or request.disk:
        return request
    site = survey.look(shell.live, request.places)
    if site.obstacles(way) or (way is ways.WATCHDOG and site.has_third_vote):
        return request
    if way.has_devices:
        places = {name: _typed(shell, f"The device that switches {name} ({way.place}):") for name in site.machines}
        user = request.user or ("" if way is ways.PLUG else _typed(shell, "User:"))
        password = request.password or _typed(shell, "Password (Enter for none):", secret=True)
        return replace(request, places={name: at for name, at in places.items() if at}, user=user, password=password)
    if way is ways.DISK:
        return replace(request, disk=_typed(shell, "The shared disk (/dev/disk/by-id/...):"))
    vote = _typed(shell, "The third vote: the address of a third machine, or the path of an empty shared disk:")
    if vote.startswith("/") or not vote:
        return replace(request, disk=vote)
    shell.say("\n    ".join((f"On {vote}, install Vigil and type:", *watchdogs.arbiter_commands(site.cluster, vote))))
    certificate = request.certificate or textfile.secret(
        _typed(shell, "Copy the file that it names to this machine. Its path here:")
    )
    return replace(request, arbiter=vote, certificate=certificate)


def _with_account(shell: Shell, request: Request) -> Request:
    if request.password:
        return request
    provider, options = PROVIDERS[request.way.name], dict(request.options)
    password = _typed(shell, f"Paste {provider.credential} (Enter for the stored one):", secret=True)
    if password and provider.needs_region and "region" not in options:
        options["region"] = _typed(shell, "The region, such as eu-central-1:")
    return replace(request, password=password, options=options)


def _typed(shell: Shell, question: str, *, secret: bool = False) -> str:
    try:
        return getpass.getpass(f"{question} ") if secret else shell.read_answer(f"{question} ")
    except EOFError:
        raise ShellError(UNCHANGED) from None


class Dialog(run_workflow.Dialog):
    """Its question has a third answer: the set-up without the test. `test`: None if the command line does not say."""

    asks_about_edit = False

    def __init__(self, shell: Shell, request: Request, test: bool | None) -> None:
        super().__init__(shell)
        self._request, self._test = request, test
        self._costs: tuple[Cost, ...] = ()

    def plan(self, target: Target, configuration: Configuration) -> Work:
        found = planning.plan(target, self._request, retry=bool(self._test))
        planning.write(found, configuration.root)
        testing = bool(found.all_trials and (found.changes if self._test is None else self._test))
        self._costs = set_up.costs(target, found) if testing else ()
        work = set_up.of(self._request, found, test=testing, accepted=self._costs)
        return replace(work, questions=(set_up.warning(target, found), *work.questions)) if testing else work

    def show(self, work: Work, *, changed: bool) -> None:
        self.tell(
            "\n  ".join(("The set-up will:", *work.steps)) if changed else "unchanged: fencing is set up like this"
        )
        for text in work.warnings:
            self.tell(f"warning: {text}")
        if work.questions:
            self.tell(" ".join(work.questions))

    def ask(self, work: Work) -> None:
        if (
            work.questions
            and (self._test is None or self._costs)
            and not _agrees_to_test(self.shell, work, self._costs)
        ):
            self._test = False  # The plan after the question has no test.

    def tell(self, line: str) -> None:
        self.shell.say(line, COLOURS)
        sys.stdout.flush()  # The next step may switch this machine off.

    def report(self, report: Report) -> None:
        for line in (*report.done, *(f"warning: {each}" for each in report.remaining)):
            self.tell(line)


def _agrees_to_test(shell: Shell, work: Work, costs: tuple[Cost, ...]) -> bool:
    if any(each.kind is Kind.DATA for each in costs):
        raise ShellError(f"{UNCHANGED}: the test could lose data. Run the command on the primary, or add --no-test")
    if not shell.force and not can_ask(shell):
        raise ShellError(f"{UNCHANGED}: add {'--force' if costs else '--test'} to allow the test, or --no-test")
    if shell.confirm("Set it up, and run the test?"):
        return True
    if work.steps and shell.confirm("Set it up without the test?"):
        return False
    raise ShellError(UNCHANGED)
