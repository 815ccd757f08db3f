"""`corosync-cmapctl`: shows the keys of corosync's map that pcs uses.

These are the members, and whether the cluster still waits for nodes (`wait_for_all`).
"""

import sys
from typing import Final

from crm.admin.verbs import quorum
from crm.admin.verbs.quorum import Quorum
from crm.shell.tools.cluster import connect
from crm.shell.tools.command import Failure, Given, Table, run

NAME: Final = "corosync-cmapctl"
PURPOSE: Final = "members and quorum as keys and values"
TABLE: Final[Table] = (
    ("g", "get", "KEY", "Show one key (all without an option)"),
    ("s", "set", "KEY", "Followed by TYPE and VALUE; quorum.cancel_wait_for_all ends the waiting for nodes"),
)
WAITING: Final = "runtime.votequorum.wait_for_all_status"
UNBLOCK: Final = "quorum.cancel_wait_for_all"


def work(given: Given) -> int:
    cluster = connect()
    if given.has("set"):
        if given.text("set") != UNBLOCK:
            raise Failure(f"only {UNBLOCK} can be set; the rest is in vigil.toml", 1)
        quorum.unblock(cluster)
        return 0
    keys = _keys(quorum.state(cluster))
    wanted = given.get("get")
    if wanted is not None and wanted not in keys:
        raise Failure(f"Can't get key {wanted}. Error CS_ERR_NOT_EXIST", 1, plain=True)
    for key, value in keys.items():
        if wanted in (None, key):
            print(f"{key} {value}")
    return 0


def _keys(found: Quorum) -> dict[str, str]:
    """Return the keys with their types and values."""
    keys = {}
    for place, (node, name) in enumerate(sorted((int(node), name) for node, name in found.answer["names"].items())):
        keys[f"nodelist.node.{place}.name"] = f"(str) = {name}"
        keys[f"nodelist.node.{place}.nodeid"] = f"(u32) = {node}"
        keys[f"runtime.members.{node}.ip"] = f"(str) = r(0) ip({name})"
        keys[f"runtime.members.{node}.status"] = f"(str) = {'joined' if node in found.members else 'left'}"
    if found.answer.get("wait_for_all"):
        keys[WAITING] = f"(u8) = {int(not found.answer['seen_all'])}"
    return keys


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
