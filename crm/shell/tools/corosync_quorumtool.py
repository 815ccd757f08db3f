"""`corosync-quorumtool`: shows the votes of the cluster in corosync's format, for pcs and scripts."""

import sys
import time
from typing import Final

from agents.common.ipc.errors import ApiError
from crm.admin.verbs import quorum
from crm.admin.verbs.quorum import Quorum
from crm.shell.tools.cluster import connect
from crm.shell.tools.command import Given, Table, run, usage

NAME: Final = "corosync-quorumtool"
PURPOSE: Final = "display the votes of the cluster, and change how many are expected"
TABLE: Final[Table] = (
    ("s", "status", "", "Show the state of quorum (the default); exit code 2 without quorum"),
    ("l", "list", "", "List the nodes that are here"),
    ("p", "parsable", "", "With a column for the quorum device"),
    ("e", "expected", "VOTES", "Change the expected votes of the cluster"),
)
NOT_QUORATE: Final = 2
_FLAGS: Final = {
    "two_node": "2Node",
    "wait_for_all": "WaitForAll",
    "last_man_standing": "LastManStanding",
    "auto_tie_breaker": "AutoTieBreaker",
    "allow_downscale": "AllowDownscale",
}


def work(given: Given) -> int:
    cluster = connect()
    if given.has("expected"):
        votes = given.text("expected")
        if not votes.isdecimal():
            usage(f"{votes!r} is no number of votes")
        try:
            quorum.expect_votes(cluster, int(votes))
        except ApiError as error:
            if quorum.state(cluster).quorate:
                raise
            # The daemon advises --force, which this tool does not have.
            problem = "this part of the cluster has no quorum. Only if you have made sure that the other nodes are off"
            raise ApiError(error.code, f"{problem}:  crm cluster expected-votes {votes}") from None
        return 0
    found = quorum.state(cluster)
    status = quorum.messaging(cluster, "status")
    local = str(status["node"]["name"])
    if not given.has("list"):
        print(_state(found, local, _ring((status["view"] or {}).get("id", ""))))
    print(_members(found, local, device=given.has("parsable")))
    return 0 if found.quorate or given.has("list") else NOT_QUORATE


def _ring(view: str) -> str:
    """Return the id of the membership view in the format of corosync's ring id.

    This is the number of the node that formed the view, a dot, and a counter in hexadecimal.
    """
    counter, _, leader = view.partition(".")
    return f"{leader}.{int(counter):x}" if counter.isdecimal() and leader.isdecimal() else "0.0"


def _state(found: Quorum, local: str, ring: str) -> str:
    answer, ids = found.answer, {name: node for node, name in found.answer["names"].items()}
    flags = ["Quorate"] if found.quorate else []
    flags += [word for key, word in _FLAGS.items() if answer.get(key)]
    return f"""\
Quorum information
------------------
Date:             {time.strftime("%a %b %e %H:%M:%S %Y")}
Quorum provider:  vigil
Nodes:            {len(found.members)}
Node ID:          {ids[local]}
Ring ID:          {ring}
Quorate:          {"Yes" if found.quorate else "No"}

Votequorum information
----------------------
Expected votes:   {found.expected_votes}
Highest expected: {found.configured_votes}
Total votes:      {found.present_votes}
Quorum:           {found.needed_votes}
Flags:            {" ".join(flags)}"""


def _members(found: Quorum, local: str, *, device: bool) -> str:
    lines = ["", "Membership information", "-" * 22, f"    Nodeid      Votes {'   Qdevice ' if device else ''}Name"]
    for node in sorted(found.members):
        name = found.answer["names"][str(node)]
        here = " (local)" if name == local else ""
        lines.append(f"{node:10} {found.answer['votes'][name]:10} {'        NR ' if device else ''}{name}{here}")
    return "\n".join(lines)


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
