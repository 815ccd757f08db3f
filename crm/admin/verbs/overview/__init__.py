"""Show the state of the whole cluster as text, XML or HTML, in the formats of `crm_mon` that many programs parse.

Read `text` first.

`text.report` and `xmlform.document` format a state that has been read already. `lines` and `xml_document` read it from
a target.
"""

lazy from importlib.metadata import version

lazy from agents.common.ipc import errors
lazy from agents.common.ipc.errors import ApiError
lazy from crm.admin.verbs.overview.text import DEFAULT, View, report
lazy from crm.admin.verbs.overview.xmlform import document
lazy from crm.admin.verbs.resources import state_of
lazy from crm.admin.verbs.target import Target
lazy from crm.api.status_answer import FenceRequest, StatusAnswer
lazy from crm.policy.render.status import Detail


def view(
    *,
    inactive: bool = True,
    by_node: bool = False,
    operations: bool = False,
    timing: bool = False,
    failcounts: bool = False,
    attributes: bool = False,
    tickets: bool = False,
    bans: bool = False,
    in_detail: bool = False,
    brief: bool = False,
) -> View:
    """Return a view with additional sections. Each option has the meaning of the `crm_mon` switch with that name.

    The summary, the nodes, the resources and the failures are always shown.
    """
    more = {
        "operations": operations or timing,
        "failcounts": failcounts,
        "attributes": attributes,
        "tickets": tickets,
        "bans": bans,
    }
    return View(
        sections=DEFAULT | {name for name, wanted in more.items() if wanted},
        detail=Detail(inactive=inactive, instances=in_detail, brief=brief),
        by_node=by_node,
        timing=timing,
        software=("vigil", version("vigil")),
    )


def lines(target: Target, shown: View | None = None) -> list[str]:
    """Return the lines of `crm_mon -1 -r`, or those that `view` selects."""
    return report(state_of(target), shown or view(), fencing_history(target))


def xml_document(target: Target, request: str) -> str:
    """Return the XML of `crm_mon --output-as=xml`. `request` is the command that the user typed."""
    return document(state_of(target), request)


def fencing_history(target: Target) -> tuple[FenceRequest, ...]:
    """Return the fencing history, the newest first. Empty for a file."""
    try:
        return StatusAnswer.ask(target).fencing.history
    except ApiError as error:
        if error.code != errors.UNAVAILABLE:
            raise
        return ()
