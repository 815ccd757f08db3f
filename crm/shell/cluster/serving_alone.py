"""Implement `crm cluster serve-alone`."""

from functools import partial
from typing import Annotated

import typer

from crm.shell.cluster.level import app
from crm.shell.for_programs import AsJson
from crm.shell.session import ShellError
from crm.shell.shell import shell_of
lazy from crm.shell import run_workflow
lazy from crm.workflows.driver.plan import Work
lazy from crm.workflows.serve_alone import work


@app.command("serve-alone")
def serve_alone(
    context: typer.Context,
    timeout_s: Annotated[int, typer.Option("--timeout", min=1, help="Seconds to wait for each step.")] = 600,
    as_json: AsJson = False,
) -> None:
    """Start all services on the only node that has returned.

    Says what each service may lose, and asks once. You confirm that the other nodes are off.
    """

    class Dialog(run_workflow.Dialog):
        asks_about_edit = False

        def show(self, work: Work, *, changed: bool) -> None:
            super().show(work, changed=True)

        def ask(self, work: Work) -> None:
            if work.questions and not self.shell.confirm(" ".join(work.questions)):
                raise ShellError("nothing was changed")

    run_workflow.carry_out(Dialog(shell_of(context)), partial(work.plan, limit_s=timeout_s), as_json=as_json)
