"""Finds the units that run the scripts of a web server, such as php-fpm. Their writes are those of the server's sites.

Such a unit may run on all nodes, and is then no resource. Without it, a site with uploads would seem to be stateless.
"""

import os
import re
from collections.abc import Collection, Iterator

from agents.common.process import programs
from agents.services.units.sockets import place
from agents.services.units.writes.writers import SYSTEMD_S, group_of


def units_behind(addresses: Collection[str]) -> list[str]:
    """Return the services that listen at these sockets and ports (`agents.checks.gateways`)."""
    listed = programs.try_output(("ss", "-Hlnp", "--tcp", "--unix"), limit_s=SYSTEMD_S) if addresses else ""
    groups = map(group_of, listening(listed, addresses))
    return sorted(
        {
            found[1]
            for each in groups
            if (found := re.search(r"/system\.slice/(?:[^/]+\.slice/)*([^/]+\.service)", each))
        }
    )


def listening(listed: str, addresses: Collection[str]) -> Iterator[int]:
    """Yield the processes that have one of the addresses in an output of `ss`. A socket may be behind a link."""
    wanted = {os.path.realpath(each) if each.startswith("/") else each for each in addresses}
    for line in listed.splitlines():
        if len(words := line.split()) > 4 and words[1] == "LISTEN":
            own = str(place(words[4])[1]) if words[0] == "tcp" else os.path.realpath(words[4])
            yield from map(int, re.findall(r"pid=(\d+)", line)) if own in wanted else ()
