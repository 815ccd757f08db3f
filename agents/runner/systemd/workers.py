"""Recognises the units whose program may end by design, such as a worker that ends after each batch.

Theory of operation. `Restart=always` and `Restart=on-success` say that an end with success is expected. The cluster's
drop-in hides that setting, so it is read from the unit's own files. For such a unit, the drop-in lets systemd restart
the program after exit code 0, and only then (systemd.service(5), `RestartForceExitStatus=`). Any other exit code, and
any signal, is still a failure that the cluster counts and recovers.

`RuntimeMaxSec=` plans an end, too, if the unit has a restart after a timeout. systemd then ends the program with
SIGTERM, and calls the result `timeout`. The drop-in of such a unit also lets it restart after that signal.
"""

import re
from collections.abc import Collection, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.common.linux import presence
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
_SETTING: Final = re.compile(rb"(?m)^[ \t]*(Restart|RuntimeMaxSec)[ \t]*=[ \t]*(\S*)")
_SUCCESS, _TERMINATED = "0", "0 143 TERM"
"""systemd shows them in this form. A shell and Java end with 143 after SIGTERM."""


def planned_ends(unit: str, ignored: Collection[str], folders: Sequence[Path] = UNIT_PATH) -> str:
    """Return the value of `FORCED` that a unit's files ask for, or "". `ignored`: the cluster's own drop-ins."""
    names = dict.fromkeys((unit, re.sub(r"@.*\.", "@.", unit)))
    fragments = [folder / name for name in names for folder in folders]
    drop_ins = {each.name: each for path in reversed(fragments) for each in Path(f"{path}.d").glob("*.conf")}
    fragment = [each for each in fragments if presence.exists(each)][:1]
    settings: dict[bytes, bytes] = {}
    for file in (*fragment, *(drop_ins[name] for name in sorted(drop_ins) if name not in ignored)):
        with suppress(OSError):
            settings.update(_SETTING.findall(file.read_bytes()))
    restart, has_limit = settings.get(b"Restart"), settings.get(b"RuntimeMaxSec", b"") not in (b"", b"infinity")
    if has_limit and restart in (b"always", b"on-failure", b"on-abnormal"):
        return _TERMINATED
    return _SUCCESS if restart in (b"always", b"on-success") else ""


def restarts_only_as_planned(unit: Properties) -> bool:
    return unit.get("Restart") == "no" and unit.get(FORCED) in (_SUCCESS, _TERMINATED)
