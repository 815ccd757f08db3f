"""Relay connections from browsers on this machine to the web consoles of a lab's nodes.

Browsers cannot reach the networks of the nodes. So each node has a port on 127.0.0.1 that leads to the Unix socket of
its `vigil-console`. The relay is a process of its own, and ends with the lab's keeper.
"""

import asyncio
import contextlib
import os
import socket
import sys
from pathlib import Path
from typing import Final

from agents.common.process import programs
from crm.shell.lab import layout
from crm.shell.lab.layout import Lab, LabError

CHUNK: Final = 65536


def start(lab: Lab) -> None:
    """Start the relay in a process of its own, and return when browsers can connect.

    Raise LabError if a port is in use.
    """
    with (lab.folder / "browser.log").open("ab") as log:
        command = [sys.executable, "-m", "crm.shell.lab.browser", str(lab.folder)]
        variables = {"VIGIL_LAB_HOME": str(lab.folder.parent)}
        result = programs.run(command, stdout=log, stderr=log, cwd="/", variables=variables)
    if result.returncode != 0:
        raise LabError((lab.folder / "browser.log").read_text(errors="replace").strip())


async def serve(lab: Lab, listeners: dict[str, socket.socket]) -> None:
    """Relay connections until the keeper ends. `listeners`: one socket for each node."""
    for node, listener in listeners.items():
        path = str(lab.console_socket(node))
        await asyncio.start_server(
            lambda reader, writer, path=path: _relay(reader, writer, path),  # type: ignore[misc]
            sock=listener,
        )
    with contextlib.suppress(OSError):
        reader, _ = await asyncio.open_unix_connection(str(lab.keeper_socket))
        await reader.read()


async def _relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, path: str) -> None:
    """Relay one connection of a browser. It ends when the node loses its power."""
    try:
        far_reader, far_writer = await asyncio.open_unix_connection(path)
    except OSError:
        writer.transport.abort()
        return
    await asyncio.gather(_pump(reader, far_writer), _pump(far_reader, writer))


async def _pump(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with contextlib.suppress(OSError):
        while data := await reader.read(CHUNK):
            writer.write(data)
            await writer.drain()
    writer.close()


def main() -> int:
    """Serve the lab whose folder is the first argument."""
    try:
        lab = layout.load(Path(sys.argv[1]).name)
        listeners = {node: socket.create_server(("127.0.0.1", lab.console_port(node))) for node in lab.nodes}
    except (LabError, OSError) as error:
        sys.stderr.write(f"no browser reaches this lab: {error}\n")
        return 1
    if os.fork() == 0:  # The caller waits only for the parent.
        os.setsid()
        asyncio.run(serve(lab, listeners))
    return 0


if __name__ == "__main__":
    sys.exit(main())
