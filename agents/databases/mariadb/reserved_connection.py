"""Keeps a way into a primary whose connections are all in use.

MariaDB admits one connection beyond `max_connections`, for an account with CONNECTION ADMIN. The agent's accounts have
that privilege. If that place is taken and the agent needs another, the limit rises to the number of connections. So
one more such account gets in, and no other client. The limit returns when the crowd has gone.
"""

from typing import Final

from agents.databases.mariadb.server import Server
from agents.databases.mariadb.session import Seen

MAX_EXTRA: Final = 10
"""The most by which the limit rises. Clients with SUPER can take the places, too."""


def is_crowded(seen: Seen) -> bool:
    return int(seen.values["Threads_connected"]) >= int(seen.values["max_connections"])


def keep_open(server: Server, seen: Seen, *, needed: bool) -> None:
    """Do one round. `needed`: a standby, a copy or the keeper waits for a connection."""
    limit, connected, life = (
        int(seen.values["max_connections"]),
        int(seen.values["Threads_connected"]),
        server.folder.life,
    )
    own = life.limits[0] if life.limits[1:] == (limit,) else limit
    wanted = limit
    if connected < own:
        wanted = own
    elif needed and connected > limit:
        wanted = min(connected, own + MAX_EXTRA)
    if wanted != limit:
        server.log(f"setting max_connections to {wanted}")
        server.set(max_connections=wanted)
        server.folder.note_life(life._replace(limits=() if wanted == own else (own, wanted)))
