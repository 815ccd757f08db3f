"""`--move`, `--ban` and `--clear`: create and remove location constraints for a resource."""

from agents.common.durations import iso_seconds
from agents.common.ipc import errors
from crm.admin.commands.resources import FOREVER, Ban, Clear, Move, Placement
from crm.admin.verbs.constraints.moves import Moved
from crm.admin.verbs.problems import NOT_SO, SEVERAL, VerbError
from crm.admin.verbs.resources import find_node, state_of
from crm.policy.reasons.facts import BAN
from crm.shell.tools import confirmation, exits
from crm.shell.tools.command import Failure, Given, usage
lazy from crm.shell.tools.cluster import Cluster


def move(cluster: Cluster, given: Given) -> int:
    where = _resource(given), given.get("node"), _lifetime(given)
    command = Move(*where, promoted=given.has("promoted"), force=given.has("force"), may_stay=False)
    return _place(cluster, given, command)


def ban(cluster: Cluster, given: Given) -> int:
    command = Ban(_resource(given), given.get("node"), _lifetime(given), promoted=given.has("promoted"))
    return _place(cluster, given, command)


def _place(cluster: Cluster, given: Given, command: Placement) -> int:
    try:
        made = confirmation.carry_out(given, cluster, command)
    except VerbError as error:
        raise _failure(error) from None
    if made.until and not given.has("quiet"):
        print(f"Migration will take effect until: {made.until}")
    if made.id.startswith(BAN):
        _warn(made, given)
    return exits.OK


def clear(cluster: Cluster, given: Given) -> int:
    """Remove the constraints that `--move` and `--ban` created for a resource.

    Options limit this to those of a node, of the promoted role, or with an expired lifetime.
    """
    command = Clear(
        given.text("resource") if given.has("expired") else _resource(given),
        given.get("node"),
        promoted=given.has("promoted"),
        expired=given.has("expired"),
        force=given.has("force"),
    )
    gone = confirmation.carry_out(given, cluster, command)
    if not gone and given.has("node") and not given.has("expired"):  # A constraint may outlast its node.
        find_node(state_of(cluster), given.text("node"))
    for identity in gone if not given.has("quiet") else ():
        print(f"Removing constraint: {identity}")
    return exits.OK


def _resource(given: Given) -> str:
    return given.text("resource") or usage("Must supply a resource id with -r")


def _lifetime(given: Given) -> str:
    if not given.has("lifetime"):
        return FOREVER  # Pacemaker has no property move-lifetime.
    text = given.text("lifetime")
    if not text.startswith("P") or not iso_seconds(text):
        usage(f"Invalid duration specified: {text} (an ISO 8601 duration is expected, such as PT30M or P1D)")
    return text


def _warn(made: Moved, given: Given) -> None:
    if given.has("quiet"):
        return
    what = "being promoted" if given.has("promoted") else "running"
    print(
        f"WARNING: Creating rsc_location constraint '{made.id}' with a score of -INFINITY for resource "
        f"{made.resource} on {made.node}.\n"
        f"\tThis will prevent {made.resource} from {what} on {made.node} until the constraint is removed "
        f"using the clear option "
        "or by editing the CIB with an appropriate tool\n"
        f"\tThis will be the case even if {made.node} is the last node in the cluster"
    )


def _failure(error: VerbError) -> Exception:
    """Return the error with Pacemaker's exit code, if this differs from the usual one for its kind."""
    if error.code == SEVERAL:
        return Failure(error.message, exits.USAGE)
    if error.code == NOT_SO:
        return Failure(error.message, exits.INVALID_PARAM)
    if error.code == errors.EXISTS:
        return Failure("", exits.EXISTS)
    return error
