"""Implements the part of `virsh` that fencing needs: `virsh.py FOLDER COMMAND ...`.

The guests are the files of FOLDER, with `on` or `off`.
"""

# ruff: noqa: T201 - what it prints is its protocol

import sys
from pathlib import Path

from power import switch

folder, words = Path(sys.argv[1]), [word for word in sys.argv[2:] if not word.startswith("-")]
guests = sorted(path for path in folder.iterdir() if path.is_file() and not path.name.startswith("."))
command = words[0] if words else ""
if command == "list":
    print(" Id   Name   State\n----------------------------")
    for number, path in enumerate(guests, 1):
        running = path.read_text() == "on"
        print(f" {number if running else '-'}    {path.name}     {'running' if running else 'shut off'}")
    print()
elif command in ("destroy", "start", "domstate", "reset") and folder / words[1] in guests:
    guest = folder / words[1]
    if command == "domstate":
        print("running" if guest.read_text() == "on" else "shut off")
    if command in ("destroy", "reset"):
        switch(guest, "off")
    if command in ("start", "reset"):
        switch(guest, "on")
elif command in ("destroy", "start", "domstate", "reset"):
    sys.exit(f"error: failed to get domain '{words[1]}'")
else:
    sys.exit(f"error: unknown command: {' '.join(words)}")
