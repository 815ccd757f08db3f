"""Say what to use instead of commands of crmsh that Vigil does not have. The commands and their help print it."""

from typing import Final

_ADDRESSES: Final = "the nodes and links are in vigil.toml of each node; "

_PREFERENCES: Final = (
    "preferences of this shell are options for one run (crm -o wait=yes, crm -D plain) and the environment (EDITOR, "
    "NO_COLOR); "
    "crm options explains the options of the cluster"
)
_PREFERENCE_COMMANDS: Final = (
    *("show", "set", "save", "reset", "editor", "pager", "output", "colorscheme", "wait", "user", "skill-level"),
    *("sort-elements", "check-frequency", "check-mode", "add-quotes", "manage-children"),
)
_GEO: Final = "sites share out tickets: crm site ticket, and booth, whose commands find crm_ticket here"

INSTEAD: Final[dict[str, dict[str, str]]] = {
    "": {
        "corosync": (
            f"Vigil has its own messaging, no corosync.conf: {_ADDRESSES}crm cluster links shows them, "
            f"crm cluster add and remove change them"
        ),
        "sbd": (
            "a disk that nodes are fenced by is a fencing device here (crm ra list stonith); a disk that votes: "
            "crm cluster mkqdisk"
        ),
    },
    "configure": {
        "rsctest": (
            "crm maintenance action RESOURCE start (monitor, "
            "stop) runs an agent on this node while the cluster leaves the resource alone"
        ),
    },
    "options": dict.fromkeys(_PREFERENCE_COMMANDS, _PREFERENCES),
    "cluster": {
        "crash_test": "crm lab up, and then crash, cut and hang: rehearse failures in a lab, not in production",
        "geo_init": _GEO,
        "geo_join": _GEO,
        "geo_init_arbitrator": _GEO,
    },
}
"""The replacement of each command, by level ("" is the top level) and name."""


def of(level: str, name: str) -> str:
    """Return what to use instead of a command; "" if the command is not replaced."""
    return INSTEAD.get(level, {}).get(name.replace("-", "_") if level == "cluster" else name, "")
