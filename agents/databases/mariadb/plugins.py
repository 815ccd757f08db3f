"""Gives a standby the plugins of its primary. INSTALL PLUGIN is not replicated, but the statements that need it are.

A new copy would bring the same plugins, with the table mysql.plugin.
"""

from collections.abc import Collection

from agents.databases.mariadb.server import Server
from agents.databases.mariadb.session import SqlError


def installed(server: Server) -> tuple[str, ...]:
    """Return the name and the library of each plugin that was installed with SQL; none while their table is locked."""
    try:
        return tuple(f"{row['name']} {row['dl']}" for row in server.session.query("SELECT name, dl FROM mysql.plugin"))
    except SqlError:
        return ()


def install(server: Server, wanted: Collection[str]) -> bool:
    """Install the plugins that the server lacks. Return whether it has got a new one."""
    loaded, changed = {row["Name"].lower() for row in server.session.query("SHOW PLUGINS")}, False
    for name, _, library in (each.partition(" ") for each in wanted):
        if name.isidentifier() and name.lower() not in loaded:
            try:
                server.session.query(f"INSTALL PLUGIN `{name}` SONAME %s", library)
            except SqlError as error:
                server.log(f"the primary's plugin {name} cannot be installed: {error}")
            else:
                server.log(f"installed the plugin {name}, which the primary has")
                changed = True
    return changed
