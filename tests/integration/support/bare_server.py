"""Makes a machine of the tests as bare as a new server. It begins with all programs that the host has."""

import re
import subprocess
from pathlib import Path

PROGRAM_FOLDERS = ("/usr/bin/", "/usr/sbin/", "/usr/lib/ocf/", "/usr/lib/stonith/")
BASE = ("systemd", "systemd-sysv", "dbus", "openssh-server", "procps")
"""What Debian's installer puts on a server, besides the packages of the priority `required`."""


def _dpkg(*words):
    return subprocess.run(["dpkg-query", *words], capture_output=True, text=True, check=True).stdout.splitlines()


def programs_beyond(packages):
    """Return the host's programs and agents that a new server lacks after it has installed these packages."""
    fields = "${db:Status-Status};${Package};${Priority};${Provides};${Pre-Depends},${Depends}\n"
    rows = [line.split(";")[1:] for line in _dpkg("-Wf", fields) if line.startswith("installed;")]
    first_names = re.compile(r"(?:^|,) *([\w.+-]+)")  # apt takes the first of several alternatives
    depends = {name: first_names.findall(needed) for name, _, _, needed in rows}
    providers = {virtual: [name] for name, _, provided, _ in rows for virtual in first_names.findall(provided)}
    assert set(packages) <= set(depends), "the host must have the packages, because the machine cannot download them"
    kept, wanted = set(), [*packages, *BASE, *(name for name, priority, _, _ in rows if priority == "required")]
    while wanted:
        if (name := wanted.pop()) not in kept:
            kept.add(name)
            wanted += depends.get(name, providers.get(name, []))
    others = [name for name in _dpkg("-Wf", "${binary:Package}\n") if name.partition(":")[0] in depends.keys() - kept]
    listed = (re.sub(r"^/(s?bin)/", r"/usr/\1/", line) for line in _dpkg("--listfiles", *others))
    return {path for path in listed if path.startswith(PROGRAM_FOLDERS) and not Path(path).is_dir()}


def is_installed(package):
    return f"installed;{package}" in _dpkg("-Wf", "${db:Status-Status};${Package}\n")
