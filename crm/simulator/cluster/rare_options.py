"""Adds settings to a configuration that few clusters use. Each changes how the cluster starts, stops or recovers.

None of them may break a rule of `watch`. So `on-fail=ignore` and `requires=nothing` are not among them.
"""

import random
import re
from typing import Final

from crm.simulator.cluster.configuration import Configuration

SHARE: Final = 0.4
"""The share of the seeds that get such settings."""
AT_A_TIME: Final = 2
HASTY: Final = 0.4
"""The share of these seeds that also get a short time limit. It only makes sense with fencing."""
UNDISCOVERED: Final = 0.2
"""The share of these seeds in which one node is not probed."""

_OPTIONS: Final = {
    "shutdown-lock": ("true",),
    "shutdown-lock-limit": ("5s",),
    "transition-delay": ("1s",),
    "node-action-limit": ("1",),
    "enable-startup-probes": ("false",),
}
LIMITS: Final = {
    "shutdown-escalation": "1s",
    "crm-restart-grace": "1s",
    "node-pending-timeout": "1s",
    "fencing-timeout": "1s",
    "fencing-max-attempts": "1",
}
_DEFAULTS: Final = {
    "multiple-active": ("block", "stop_only", "stop_unexpected"),
    "ordered": ("true",),
    "notify": ("true",),
    "clone-max": ("2",),
    "clone-min": ("2",),
    "priority": ("5",),
}
_OPERATIONS: Final = {
    "monitor on-fail": ("stop", "standby", "block", "fence"),
    "start on-fail": ("standby", "block", "fence"),
    "stop on-fail": ("block",),
    "start record-pending": ("false",),
    "stop record-pending": ("false",),
    "start start-delay": ("1s",),
    "monitor start-delay": ("1s",),
}
"""By the name of an operation and its attribute."""


def draw(made: Configuration, rng: random.Random, fencing: bool, remotes: int) -> None:
    """Add up to `AT_A_TIME` settings."""
    if rng.random() >= SHARE:
        return
    settings = {**_OPTIONS, **_DEFAULTS, **_OPERATIONS}
    for name in rng.sample(sorted(settings), AT_A_TIME):
        value = rng.choice([each for each in settings[name] if fencing or each != "fence"])
        if value == "block" and not fencing:
            continue  # A node that is cut off would not stop a blocked resource.
        if name in _OPTIONS:
            made.options[name] = value
        elif name in _DEFAULTS:
            made.defaults[name] = value
        else:
            made.operations[name] = value
            operation, attribute = name.split()
            _set_in_operations(made, operation, attribute, value)
    if fencing and rng.random() < HASTY:
        name = rng.choice(sorted(LIMITS))
        made.options[name] = LIMITS[name]
    if rng.random() < UNDISCOVERED:
        made.constraints += [
            f'<rsc_location id="blind-{top}" rsc="{top}" node="n1" score="0" resource-discovery="never"/>'
            for top in made.tops
        ]
    if remotes:  # A remote node runs on when all members restart. Only probes find its services before they start.
        made.options.pop("enable-startup-probes", None)
    if "shutdown-lock-limit" in made.options:
        made.options["shutdown-lock"] = "true"


def _set_in_operations(made: Configuration, operation: str, attribute: str, value: str) -> None:
    """Set an attribute of an operation in all services. Connections and fence devices stay as they are."""
    begin = re.compile(f'<op id="[^"]*" name="{operation}"')
    made.resources = [
        begin.sub(rf'\g<0> {attribute}="{value}"', text) if 'provider="sim"' in text else text
        for text in made.resources
    ]
