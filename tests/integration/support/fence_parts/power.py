"""Switches a plug: writes `on` or `off` to its file, and adds a line to the journal beside it."""

from pathlib import Path


def switch(path: Path, state: str) -> None:
    path.write_text(state)
    with (path.parent / ".journal").open("a") as journal:
        journal.write(f"{state} {path.name}\n")


def mood(folder: Path) -> str:
    """Return why the devices do not switch; "" if they do.

    `busy`: they serve nothing now. `locked`: another job has the machine. `read-only`: the user may not switch.
    `stuck`: libvirt cannot end QEMU's process.
    """
    return (folder / ".mood").read_text() if (folder / ".mood").exists() else ""
