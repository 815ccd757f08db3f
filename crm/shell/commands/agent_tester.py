"""Implement `crm ra new`, `crm ra lint` and `crm ra test` for authors of agents. They work without a cluster."""

import asyncio
import os
import sys
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from agents.common.ipc.errors import ApiError
from agents.runner.core import Runner
from agents.runner.metadata import MetadataError, parse
from agents.runner.paths import AgentPaths
from agents.types import AgentError, AgentId, OcfCode, Operation, Standard
from crm.admin.verbs.same_service import resources_like
from crm.admin.verbs.this_node import node_paths
from crm.shell.agent_tester import job, report
from crm.shell.agent_tester import lint as linting
from crm.shell.agent_tester import new as making
from crm.shell.agent_tester.new import CannotMake, Language, Wishes
from crm.shell.agent_tester.report import Finding, Verdict
from crm.shell.session import LiveSession, ShellError, first_steps
from crm.shell.shell import Shell, shell_of

AgentArgument = Annotated[str, typer.Argument(metavar="AGENT", help="A file, or a name such as ocf:own:counter.")]
SIGINT_CODE = 130


def new(
    context: typer.Context,
    name: Annotated[str, typer.Argument(help="What the agent is called, such as counter.")],
    program: Annotated[
        str | None,
        typer.Option(help="The program that is the service, with its arguments; it stays in the foreground."),
    ] = None,
    about: Annotated[str | None, typer.Option(help="What the service is, in a sentence.")] = None,
    language: Annotated[Language | None, typer.Option(help="What the agent is written in.")] = None,
    promotable: Annotated[
        bool | None, typer.Option("--promotable/--plain", help="Whether one instance is promoted, as with a database.")
    ] = None,
    provider: Annotated[str, typer.Option(help="The folder it is in, and the second part of its name.")] = "own",
    folder: Annotated[Path, typer.Option(help="Where the provider's folder is.")] = Path(),
    python: Annotated[
        str, typer.Option(metavar="PATH", help="The Python whose libraries the agent uses, such as /usr/bin/python3.")
    ] = "",
) -> None:
    """Write a complete agent in shell or Python. Asks for everything that the options leave out."""
    shell = shell_of(context)
    language = language or (Language.PYTHON if python else None)
    plain, asking = Wishes(name, provider), sys.stdin.isatty()

    def answer(given: str | None, question: str, default: str) -> str:
        return given if given is not None else typer.prompt(question, default=default) if asking else default

    wishes = Wishes(
        name=name,
        provider=provider,
        python=python,
        program=answer(program, "Which program is the service? (path and arguments)", plain.program),
        about=answer(about, "What is it, in a sentence?", ""),
        language=Language(answer(language, "Written in shell or python?", plain.language)),
        promotable=promotable
        if promotable is not None
        else asking and typer.confirm("Is one instance promoted?", False),
    )
    try:
        path = making.make(wishes, folder)
    except (CannotMake, OSError) as error:
        raise ShellError(str(error)) from None
    shell.say(f"{path} is written; next:")
    shell.say(f"  crm ra test {path}")
    shell.say(f"  crm lab up --agents {folder}      a cluster that knows ocf:{provider}:{name}")


def lint(context: typer.Context, agent: AgentArgument) -> None:
    """Check an agent for mistakes, without starting anything."""
    shell, (paths, found) = shell_of(context), resolve(agent)
    path = next((path for path in _candidates(paths, found) if path.is_file()), None)
    if path is None:
        raise ShellError(f"{found} is not installed here")
    findings = linting.look(path)
    if found.standard == Standard.OCF and all(finding.verdict is not Verdict.BROKEN for finding in findings):
        findings += _described(paths, found, path)
    for finding in findings:
        shell.say(report.line(finding))
    _end(findings, strict=False)


def _described(paths: AgentPaths, agent: AgentId, path: Path) -> list[Finding]:
    result = asyncio.run(Runner(paths).run(Operation(agent, "meta-data", agent.type)))
    try:
        return linting.describe(path, parse(result.stdout, agent), result.stdout)
    except MetadataError as error:
        mend = "print the description of the agent, and nothing else"
        reason = f"{error}; {result.exit_reason}" if result.exit_reason else str(error)
        return [Finding("meta-data", "meta-data describes the agent", Verdict.BROKEN, seen=reason, mend=mend)]


def test(
    context: typer.Context,
    agent: AgentArgument,
    parameters: Annotated[list[str] | None, typer.Argument(metavar="[NAME=VALUE]...", help="Its parameters.")] = None,
    patience: Annotated[
        float | None,
        typer.Option(
            help=(
                "Seconds that an action may do nothing before it counts as hanging. Without it: "
                "the time that the agent asks for."
            )
        ),
    ] = None,
    sequence: Annotated[
        str, typer.Option(help='Only these actions, with their exit codes: "start monitor stop monitor=7".')
    ] = "",
    junit: Annotated[Path | None, typer.Option(help="Write the report to this file, for CI.")] = None,
    as_json: Annotated[bool, typer.Option("--json", help="Print the report as JSON.")] = False,
    strict: Annotated[bool, typer.Option("--strict", help="Warnings count, too.")] = False,
    force: Annotated[
        bool,
        typer.Option("--force", "-F", help="Test although the cluster has such a resource, or the first probe fails."),
    ] = False,
    isolation: Annotated[
        bool, typer.Option("--isolation/--no-isolation", help="Whether the agent sees only the processes of the test.")
    ] = True,
) -> None:
    """Test an agent against the OCF contract. Really starts and stops the service on this machine."""
    shell, (paths, found) = shell_of(context), resolve(agent)
    given = dict(_pair(word) for word in parameters or ())
    steps = tuple(_step(word) for word in sequence.split())
    if patience is not None and patience <= 0:
        raise ShellError(f"--patience {patience:g}: expected some seconds")
    force = force or shell.force
    if not force:
        _refuse_managed(shell, found, given)
    wanted = job.Job(found, paths, _source(paths, found), given, patience or 0.0, steps, force, isolation)
    findings = _try(wanted, None if as_json else shell)
    if as_json:
        shell.say(report.as_json(str(found), findings))
    else:
        shell.say(report.summary(str(found), findings))
    if junit is not None:
        try:
            junit.write_text(report.as_junit(str(found), findings), encoding="utf-8")
        except OSError as error:
            raise ShellError(f"{junit}: {error.strerror}") from None
    _end(findings, strict=strict)


def validate(
    context: typer.Context,
    agent: AgentArgument,
    parameters: Annotated[list[str] | None, typer.Argument(metavar="[NAME=VALUE]...", help="Its parameters.")] = None,
) -> None:
    """Let an agent check parameters. Starts nothing."""
    paths, found = resolve(agent)
    operation = Operation(found, "validate-all", "test", dict(_pair(word) for word in parameters or ()))
    result = asyncio.run(Runner(paths).run(operation))
    if not result.ok:
        reason = result.exit_reason or result.stderr.strip() or OcfCode.text_of(result.rc)
        raise ShellError(f"{found}: {reason} ({result.rc})")
    shell_of(context).say(f"{found} accepts these parameters")


def _refuse_managed(shell: Shell, agent: AgentId, parameters: dict[str, str]) -> None:
    """Raise ShellError if this machine's cluster may manage the service. --cib and --host name no such cluster."""
    run_dir = None if shell.host else shell.run_dir
    if first_steps(run_dir):
        return
    advice = "Test on another machine or in a lab. If these parameters name another service, add --force"
    try:
        with closing(LiveSession(run_dir)) as session:
            names = resources_like(session.query_cib(), agent, parameters)
    except ApiError as error:
        why = str(error).partition("\n")[0]
        raise ShellError(
            f"this machine's cluster may manage the service, and cannot be asked: {why}. {advice}"
        ) from None
    if names:
        raise ShellError(f"the cluster manages {', '.join(names)}, which the test could stop or run twice. {advice}")


def _source(paths: AgentPaths, agent: AgentId) -> str:
    for path in _candidates(paths, agent):
        with suppress(OSError):
            return path.read_text(encoding="utf-8", errors="replace")
    return ""


def _try(wanted: job.Job, shell: Shell | None) -> list[Finding]:
    findings = []
    try:
        with closing(job.run(wanted)) as results:
            for finding in results:
                findings.append(finding)
                if shell is not None:
                    shell.say(report.line(finding))
    except KeyboardInterrupt:
        raise typer.Exit(SIGINT_CODE) from None
    return findings


def resolve(text: str) -> tuple[AgentPaths, AgentId]:
    """Return the paths and the id of an agent.

    `text` is any file, or the name of an agent on this node. Raise ShellError if it is neither.
    """
    paths = node_paths()
    if "/" in text or (":" not in text and Path(text).is_file()):
        path = Path(os.path.abspath(text))  # noqa: PTH100 - links keep their names
        if not path.is_file():
            raise ShellError(f"there is no file {text}")
        agent = AgentId(Standard.OCF, path.parent.name, path.name)
        return replace(paths, ocf_search=(path.parents[1], *paths.ocf_search)), agent
    try:
        return paths, AgentId.parse(text)
    except AgentError as error:
        raise ShellError(f"{error}; or name its file, such as ./own/counter") from None


def _candidates(paths: AgentPaths, agent: AgentId) -> tuple[Path, ...]:
    if agent.standard == Standard.OCF:
        return paths.ocf_candidates(agent.provider, agent.type)
    return (paths.lsb / agent.type,) if agent.standard == Standard.LSB else ()


def _pair(word: str) -> tuple[str, str]:
    name, equals, value = word.partition("=")
    if not name or not equals:
        raise ShellError(f"{word!r} is no parameter; expected NAME=VALUE")
    return name, value


def _step(word: str) -> tuple[str, int]:
    action, _, code = word.partition("=")
    if code and not code.isdigit():
        raise ShellError(f"--sequence: {word!r}; expected an action, or ACTION=EXIT CODE")
    return action, int(code or 0)


def _end(findings: list[Finding], *, strict: bool) -> None:
    if any(finding.fails(strict=strict) for finding in findings):
        raise typer.Exit(1)
