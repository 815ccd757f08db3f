"""Plans how the other nodes get what a service needs from the node that has it (`agents.services.provisioning`).

Theory of operation. A person answers once, before anything is installed. So the rest of the plan is made from what the
nodes will answer afterwards (`Foreseen`). When they have all, the plan is made again from their true answers. That one
is carried out, unless it has a cost to which the person has not agreed.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from lxml.etree import _Element

from agents.common.foreign_text import command_line, printable
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.secrecy import covered
from agents.services.provisioning.manifest import Gap, Role, Wanted
from crm.admin.commands.risks import Risk, RiskCode
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.target import Target, read
from crm.cib import addresses
from crm.cib.settings import Reader
from crm.policy.reasons.words import listed
from crm.workflows.driver.plan import Action, Run, Work
from crm.workflows.protect.work import refusal
from crm.workflows.steps.orders import Provisioning
from crm.workflows.wizards.recipes import WizardError

MAX_NAMED: Final = 3
_COPIED_UNIT: Final = ("name", "definition", "files", "start_s", "stop_s", "wrapper", "parts", "programs", "optional")

type Planner = Callable[[Target, Configuration], Work]


@dataclass(frozen=True, slots=True)
class Preparation:
    """What some nodes lack. `home` has it. A node of 0.6.0 has no entry."""

    home: str = ""
    order: Provisioning | None = None
    gaps: Mapping[str, Gap] = frozendict()

    @property
    def open(self) -> dict[str, Gap]:
        return {node: gap for node, gap in self.gaps.items() if gap.is_open}

    @property
    def installing(self) -> list[str]:
        return [node for node, gap in self.gaps.items() if gap.installs]

    def need_possible(self, name: str, line: str) -> None:
        """Raise WizardError if a node cannot get something."""
        problems = [f"{node}: {text}" for node, gap in self.gaps.items() for text in gap.problems]
        lacking = (node for node, gap in self.gaps.items() if gap.problems and gap.units)
        if problems:
            causes = (f"{node}: {listed(self.gaps[node].units, MAX_NAMED)} is not installed" for node in lacking)
            ways = f"add the source of a missing package there, or install it by hand, and repeat:  {covered(line)}"
            raise refusal(name, (*causes, *problems, ways, f"other ways:  {_WAYS}"))

    def steps(self) -> Iterator[str]:
        for node, gap in self.open.items():
            yield f"{node} gets from {self.home}: {'; '.join(_things(gap))}."
            if gap.translated:
                yield f"{node} gets its own name and address in {_paths(gap.translated)}."
            if gap.replaced:
                yield f"{node} keeps its former {_paths(gap.replaced)}."

    def questions(self) -> Iterator[str]:
        for node in self.installing:
            helpers = self.gaps[node].helpers
            started = f"only {listed(helpers)}, which each node needs" if helpers else "nothing"
            yield f"Vigil installs that on {node}, and starts {started} there."

    def risks(self, name: str, line: str) -> Iterator[Risk]:
        for node, gap in self.gaps.items():
            if others := gap.other_versions:
                own, names = _first(others), [each.name for each in others]
                text = (
                    f"{self.home} has {own.name} {own.version}, but the sources of {node} have only {own.offered}. "
                    "Data that a newer version has opened do not return to an older one."
                )
                upgrade = command_line(("apt-get", "install", *(f"{each.name}={each.offered}" for each in others)))
                upgrade = upgrade if gap.manager == "dpkg" else command_line((gap.manager, "update", *names))
                safe = f"on {self.home}, type `{upgrade}`, and repeat:  {covered(line)}  (other ways: {_WAYS})"
                yield Risk(RiskCode.VERSIONS_DIFFER, name, text, safe)

    def remaining(self) -> Iterator[str]:
        """Yield what a node does not get."""
        for node, gap in self.gaps.items():
            for path in gap.edited[:MAX_NAMED] if gap.is_open else ():  # Otherwise the proposal names them.
                yield (
                    f"{node} keeps its own {printable(path)}, which differs. "
                    f"To compare:  {command_line(('crm', 'cluster', 'diff', path))}"
                )
            for path in gap.refused[:MAX_NAMED]:
                yield (
                    f"{node} lacks {printable(path)}, which the application has chosen without a right to it. "
                    f"If it needs that, type on {self.home}:  {command_line(('crm', 'cluster', 'copy', path, node))}"
                )

    def actions(self) -> Iterator[Action]:
        for node, gap in self.open.items():
            stays = f"{node} keeps what it has got. It has started nothing of the service."
            yield Action(f"Give {node} what {self.home} has.", self._giving(node, gap), stays)

    def _giving(self, node: str, gap: Gap) -> Callable[[Run], None]:
        assert self.order is not None
        order = self.order.changed(to=node, other_versions=int(bool(gap.other_versions)))

        def give(run: Run) -> None:
            if gap.installs:
                run.tell(f"Preparing {node}...")
            done = Gap.of(run.target.call("provisioning.apply", node=self.home, **order.to_params()))
            if done.replaced:
                run.tell(f"The former files of {node} are in {done.kept_in} there.")

        return give

    def before(self, foreseen: Work, plan_again: Planner) -> Work:
        """Return a plan that prepares the nodes, and then goes on with a new plan like `foreseen`."""
        if not self.open:
            return foreseen

        def sequel(run: Run) -> Work:
            done = f"{listed(list(self.open))} has all that {foreseen.name} needs now"
            try:
                fresh = plan_again(run.target, Configuration(read(run.target)))
            except WizardError as error:
                raise WizardError(
                    f"{done}, but the cluster cannot take it over yet", error.problems or [error.title]
                ) from None
            costs = [each for each in fresh.questions if each not in foreseen.questions]
            agreed = {(each.code, each.subject) for each in foreseen.risks}
            if costs := [*costs, *(each.text for each in fresh.risks if (each.code, each.subject) not in agreed)]:
                raise WizardError(f"{done}. The rest needs another answer", costs)
            return replace(fresh, line=foreseen.line)

        return replace(
            foreseen,
            steps=(*self.steps(), *foreseen.steps),
            questions=(*self.questions(), *foreseen.questions),
            risks=(*foreseen.risks, *self.risks(foreseen.name, foreseen.line)),
            actions=tuple(self.actions()),
            sequel=sequel,
        )


_WAYS: Final = "crm help guide/second-server"


def compare(target: Target, cib: _Element, home: str, nodes: Sequence[str], order: Provisioning) -> Preparation:
    """Ask what the nodes lack. Raise ApiError if one cannot tell."""
    settings, gaps = Reader(cib), {}
    moving = (
        ip for each in cib.iterfind("configuration/resources//primitive") for ip in addresses.possible(settings, each)
    )
    order = order.changed(shared=sorted({*order.shared, *moving} - {""}))
    for node in (each for each in nodes if each != home):
        try:
            answer = target.call("provisioning.compare", node=home, **order.changed(to=node).to_params())
        except ApiError as error:
            if error.code != errors.UNKNOWN_METHOD:
                raise
            break
        if not answer.get("is_older"):
            gaps[node] = Gap.of(answer)
    return Preparation(home, order, gaps)


class Foreseen:
    """A target whose nodes answer as they will after a preparation."""

    def __init__(self, target: Target, preparation: Preparation) -> None:
        self._target, self._home, self._gaps = target, preparation.home, preparation.open

    def call(self, method: str, /, **params: Any) -> Any:
        gap = self._gaps.get(params.get("node", ""))
        if method == "folders.inspect" and gap:
            params["owners"] = ""
        answer = self._target.call(method, **params)
        if method in ("database.inspect", "database.room"):
            return self._of_databases(method, answer)
        if gap is None or not method.endswith(".inspect") or params.get("step") not in ("inspect", "cron"):
            return answer
        if method == "application.inspect" and params["step"] == "inspect":
            theirs = self._at_home(method, {**params, "ip": ""})["units"]
            return answer | {"units": {name: _of_unit(each, theirs[name]) for name, each in answer["units"].items()}}
        if method == "application.inspect":
            return self._at_home(method, params) | {"is_due": True}
        if method == "compose.inspect" and answer["problem"] and gap.installs:
            own = ("name", "running", "has_record", "port", "keeper", "lacks", "containers", "restarting", "survey")
            return self._at_home(method, params) | {name: answer[name] for name in own} | {"projects": []}
        if method in ("folders.inspect", "volume.inspect") and gap.installs:  # It gets the tools and the accounts.
            return answer | {"problems": _without_tools(method, answer["problems"], gap)}
        return answer

    def close(self) -> None:
        self._target.close()

    def _at_home(self, method: str, params: Mapping[str, Any]) -> Any:
        return self._target.call(method, **{**params, "node": self._home})

    def _of_databases(self, method: str, answers: Mapping[str, Any]) -> dict[str, Any]:
        bare = [node for node in answers if node in self._gaps and self._gaps[node].installs]
        if method == "database.room":
            return {node: each for node, each in answers.items() if node not in bare}
        empty = {"problems": [], "has_data": False, "running": False}
        return {**answers, **{node: answers[self._home] | empty for node in bare if answers[node]["problems"]}}


def _without_tools(method: str, problems: Sequence[str], gap: Gap) -> Sequence[str]:
    """Return no problems if the node gets a tool that it lacks. The second plan finds any other one."""
    tools = ("rsync",) if method == "folders.inspect" else ("rsync", "drbd", "wireguard")
    return () if any(each.name.startswith(tools) for each in gap.packages) else problems


def _of_unit(own: Mapping[str, Any], theirs: Mapping[str, Any]) -> dict[str, Any]:
    """Return a unit with the files of the other node. Whether it runs or is enabled stays as it is."""
    triggers = own["triggers"] if own["definition"] else ()
    return {
        **own,
        **{name: theirs[name] for name in _COPIED_UNIT},
        "obstacles": (),
        "guessed": (),
        "triggers": triggers,
    }


def _first(packages: Sequence[Wanted]) -> Wanted:
    return min(packages, key=lambda each: (each.role is not Role.OWN, len(each.name)))


def _things(gap: Gap) -> Iterator[str]:
    if gap.packages:
        first, more = _first(gap.packages), len(gap.packages) - 1
        yield f"{first.name} {first.offered}" + (f" and {more} more package{'s' * (more > 1)}" if more else "")
    if gap.sources:
        yield f"the package source {_paths(gap.sources)}"
    if units := [each for each in gap.units if not any(one.role is Role.OWN for one in gap.packages)]:
        yield f"the unit {listed(units, MAX_NAMED)}"
    if gap.accounts:
        other = f" (another number for {listed(gap.renumbered, MAX_NAMED)})" if gap.renumbered else ""
        yield f"the account{'s' * (len(gap.accounts) > 1)} {listed(gap.accounts, MAX_NAMED)}{other}"
    if gap.programs:
        yield _paths(gap.programs)
    if gap.settings:
        tops = [each for each in gap.settings if not each.startswith(tuple(f"{one}/" for one in gap.settings))]
        yield f"the settings {_paths(tops)}"


def _paths(paths: Sequence[str]) -> str:
    return listed(list(map(printable, paths)), MAX_NAMED)
