"""Implements the part of `virsh` that fencing needs: `virsh.py FOLDER COMMAND ...`.

The guests are the files of FOLDER, with `on`, `off`, or a state in libvirt's words: `shut off (migrated)`.
The device's mood is in the file `.mood`.
"""

# ruff: noqa: T201 - what it prints is its protocol

import sys
from pathlib import Path

from power import mood, switch

REFUSALS = {
    "locked": "Timed out during operation: cannot acquire state change lock",
    "read-only": "operation forbidden: read only access prevents virDomainDestroy",
    "stuck": "Failed to terminate process 165 with SIGKILL: Device or resource busy",
}
folder, words = Path(sys.argv[1]), [word for word in sys.argv[2:] if not word.startswith("-")]
guests = sorted(path for path in folder.iterdir() if path.is_file() and not path.name.startswith("."))
command = words[0] if words else ""
if mood(folder) == "busy":
    sys.exit("error: failed to connect to the hypervisor")
elif mood(folder) and command == "destroy":  # Questions need neither the lock nor the right to write.
    if mood(folder) == "stuck":
        (folder / words[1]).write_text("in shutdown (unknown)")
    sys.exit(f"error: Failed to destroy domain '{words[1]}'\nerror: {REFUSALS[mood(folder)]}")
elif command == "list":
    print(" Id   Name   State\n----------------------------")
    for number, path in enumerate(guests, 1):
        running = path.read_text() == "on"
        print(f" {number if running else '-'}    {path.name}     {'running' if running else 'shut off'}")
    print()
elif command in ("destroy", "start", "domstate", "reset") and folder / words[1] in guests:
    guest = folder / words[1]
    if command == "domstate":
        state = {"on": "running (booted)", "off": "shut off (destroyed)"}.get(guest.read_text(), guest.read_text())
        print(state if "--reason" in sys.argv else state.partition(" (")[0], end="\n\n")
    if command in ("destroy", "reset"):
        switch(guest, "off")
    if command in ("start", "reset"):
        switch(guest, "on")
elif command in ("destroy", "start", "domstate", "reset"):
    sys.exit(f"error: failed to get domain '{words[1]}'")
else:
    sys.exit(f"error: unknown command: {' '.join(words)}")
