"""Implement `crm protect`. The requests describe its options (`crm.workflows.protect.options`)."""

import os
from inspect import Parameter, Signature
from typing import Any

import typer

from crm.shell.for_programs import AsJson
from crm.shell.session import ShellError
from crm.shell.shell import shell_of
from crm.workflows.protect.command import OPTIONS, planner
from crm.workflows.protect.options import Option, Typed
lazy from crm.shell.run_workflow import Dialog, carry_out
lazy from crm.shell.textfile import secret

app = typer.Typer(add_completion=False)


@app.command()
def protect(context: typer.Context, as_json: bool, **values: Any) -> None:
    """Keep systemd units, a virtual machine, a container or a Compose project running.

    Checks every node, lets the data, timers and cron jobs that it finds follow the service, takes running units over,
    and asks the address from another node. Repeat it to check or change the service. crm unprotect gives it back. With
    only options for folders, needs, the probe port, DNS and --test, UNIT can be any resource.

    Example: crm protect shop.service --ip 10.0.0.100 --check http://localhost:8080/health
    """
    typed = _typed(values)
    plan = planner(typed, secret(typed.get("--dns-key", "")))
    work = carry_out(Dialog(shell := shell_of(context), "Still unprotected:"), plan, as_json=as_json)
    (shell.warn if as_json else shell.say)(f"To prove the failover by doing it:  crm drill {work.name}")


def _typed(values: dict[str, Any]) -> Typed:
    typed = {}
    for flag, option in OPTIONS.items():
        value = values[_name(option)]
        if option.is_list or option.twice:
            if option.twice and len(value or ()) > 1:
                raise ShellError(option.twice)
            value = option.default if not value else tuple(value) if option.is_list else value[0]
        if value != option.default:
            typed[flag] = os.path.abspath(value) if flag == "--compose" else value  # noqa: PTH100
    return typed


def _name(option: Option) -> str:
    """Return the name of the parameter. Completion chooses its words by that name."""
    return option.flag.removeprefix("--").replace("-", "_")


def _parameter(option: Option) -> Parameter:
    kind, default = (list[str] | None, None) if option.is_list or option.twice else (option.type, option.default)
    if option.flag.startswith("-"):
        told = typer.Option(default, option.usage.split()[0], metavar=option.metavar or None, help=option.help)
    else:
        told = typer.Argument(default, metavar=option.metavar, help=option.help)
    return Parameter(_name(option), Parameter.KEYWORD_ONLY, default=told, annotation=kind)


def _signature() -> Signature:
    options = [_parameter(each) for each in OPTIONS.values()]
    as_json = Parameter("as_json", Parameter.KEYWORD_ONLY, default=False, annotation=AsJson)
    options.insert(list(OPTIONS).index("--needs"), as_json)
    return Signature([Parameter("context", Parameter.KEYWORD_ONLY, annotation=typer.Context), *options])


# Typer reads the options from the signature, and prefers the annotations to it.
vars(protect)["__signature__"], protect.__annotations__ = _signature(), {}
