"""`pacemakerd`: prints its version, from which agents and scripts learn what the installed cluster manager supports.

It starts nothing, since `vigild` is the daemon. `--shutdown` makes this node leave the cluster and ends its daemons.
"""

import sys
from typing import Final

from crm.admin.verbs.xmltext import element
from crm.shell.tools import confirmation, exits
from crm.shell.tools.cluster import connect, local_node
from crm.shell.tools.command import Failure, Given, Table, run
from crm.shell.tools.versions import FEATURE_SET, FEATURES, LIKE, text
lazy from crm.admin.commands.nodes import Leave
lazy from crm.admin.verbs import attributes

NAME: Final = "pacemakerd"
PURPOSE: Final = "tell the version of the cluster manager, or shut it down on this machine"
TABLE: Final[Table] = (
    ("F", "features", "", "Display full version and list of features"),
    ("S", "shutdown", "", "Have this node leave the cluster, and its daemons end. Optional: --force (do not ask)"),
    ("s", "standby", "", "Put this node on standby"),
    ("f", "foreground", "", "(Ignored)"),
    ("p", "pid-file", "FILE", "(Ignored)"),
    confirmation.FORCE,
)


def work(given: Given) -> int:
    if given.has("features"):
        print(f"{text(NAME)}\n Supporting v{FEATURE_SET}: {' '.join(FEATURES)}")
        features = "".join(f"\n    <feature>{each}</feature>" for each in FEATURES)
        fields = {"version": LIKE, "build": "vigil", "feature_set": FEATURE_SET}
        given.answer(element("pacemakerd", fields, f"\n  <features>{features}\n  </features>\n"))
        return exits.OK
    if given.has("shutdown"):
        cluster = connect()
        confirmation.carry_out(given, cluster, Leave((local_node(cluster),)), for_agents=True)
        return exits.OK
    if given.has("standby"):
        cluster = connect()
        place = attributes.permanent(local_node(cluster), "standby")
        confirmation.change(given, cluster, lambda target: attributes.put(target, place, "on"))
        return exits.OK
    raise Failure("the daemon of this cluster is vigild (systemctl start vigild)", exits.UNIMPLEMENTED)


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
