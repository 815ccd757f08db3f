"""Implement `crm cluster secure`."""

from functools import partial
from typing import Annotated
lazy from ipaddress import ip_network

import typer

from crm.shell.cluster.level import app
from crm.shell.for_programs import AsJson
from crm.shell.session import ShellError
from crm.shell.shell import shell_of
lazy from agents.databases import listening
lazy from crm.admin.editing.configuration import Configuration
lazy from crm.admin.verbs.target import read
lazy from crm.shell import database_work, run_workflow
lazy from crm.workflows.driver.plan import Report, Run
lazy from crm.workflows.securing import work
lazy from crm.workflows.securing.request import Request


@app.command()
def secure(
    context: typer.Context,
    names: Annotated[list[str] | None, typer.Argument(metavar="[RESOURCE...]", help="Default: all.")] = None,
    listen: Annotated[
        list[str] | None,
        typer.Option("--listen", metavar="ADDRESS", help="A further address at which databases listen, or * for all."),
    ] = None,
    clients: Annotated[
        str, typer.Option("--clients", metavar="NETWORK", help="Who may mount NFS. Default: its address's network.")
    ] = "",
    timeout_s: Annotated[int, typer.Option("--timeout", min=1, help="Seconds to wait for each step.")] = 600,
    as_json: AsJson = False,
) -> None:
    """Encrypt what services send between the nodes, and close them to strangers.

    Names the connected clients that this would lock out, and asks once. Each service is interrupted at most once.
    """
    shell = shell_of(context)

    class Dialog(run_workflow.Dialog):
        asks_about_edit = False

    def restart(run: Run, name: str) -> Report:
        steps = database_work.Order(shell, name, timeout_s).restart(run.target, Configuration(read(run.target)))
        return steps.perform(run.target, run.client, run.tell)

    request = Request(tuple(names or ()), restart, timeout_s, _addresses(listen or []), clients and _network(clients))
    run_workflow.carry_out(Dialog(shell), partial(work.plan, request=request), as_json=as_json)


def _addresses(given: list[str]) -> tuple[str, ...]:
    words = tuple(word for each in given for word in listening.split(each))
    for word in words:
        if word != "*" and not listening.is_address(word):
            raise ShellError(f"--listen is {word!r}; expected an IP address, or *")
    return words


def _network(given: str) -> str:
    try:
        network = ip_network(given)
    except ValueError:
        raise ShellError(f"--clients is {given!r}; expected a network such as 192.0.2.0/24") from None
    if not network.prefixlen:
        raise ShellError(f"--clients {given} is everybody. To keep that:  crm cluster accept open-to-everybody")
    return str(network)
