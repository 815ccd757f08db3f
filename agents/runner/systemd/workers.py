"""Recognises the units whose program may end by design, such as a worker that ends after each batch.

Theory of operation. `Restart=always` and `Restart=on-success` say that an end with success is expected. The cluster's
drop-in hides that setting, so it is read from the unit's own files. For such a unit, the drop-in lets systemd restart
the program after exit code 0, and only then (systemd.service(5), `RestartForceExitStatus=`). Any other exit code, and
any signal, is still a failure that the cluster counts and recovers.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.runner.systemd.parts import Properties

FORCED: Final = "RestartForceExitStatus"
UNIT_PATH: Final = tuple(
    Path(each)
    for each in (
        *("/run/systemd/transient", "/run/systemd/generator.early", "/etc/systemd/system", "/run/systemd/system"),
        *("/run/systemd/generator", "/usr/local/lib/systemd/system", "/lib/systemd/system", "/usr/lib/systemd/system"),
    )
)
"""The folders of units, first the one that wins (systemd.unit(5))."""
_RESTART: Final = re.compile(rb"(?m)^[ \t]*Restart[ \t]*=[ \t]*(\S*)")


def may_end(unit: str, ignored: Collection[str], folders: Sequence[Path] = UNIT_PATH) -> bool:
    """Return whether a unit's files ask for a restart after a success. `ignored`: the cluster's own drop-ins."""
    names = dict.fromkeys((unit, re.sub(r"@.*\.", "@.", unit)))
    fragments = [folder / name for name in names for folder in folders]
    drop_ins = {each.name: each for path in reversed(fragments) for each in Path(f"{path}.d").glob("*.conf")}
    fragment = [each for each in fragments if each.exists()][:1]
    settings: list[bytes] = []
    for file in (*fragment, *(drop_ins[name] for name in sorted(drop_ins) if name not in ignored)):
        with suppress(OSError):
            settings += _RESTART.findall(file.read_bytes())
    return settings[-1:] in ([b"always"], [b"on-success"])


def restarts_only_after_success(unit: Properties) -> bool:
    return unit.get("Restart") == "no" and unit.get(FORCED) == "0"
