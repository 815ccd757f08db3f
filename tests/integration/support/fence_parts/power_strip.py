"""A switched power strip for net-snmp's `pass_persist`: `power_strip.py NUMBER=FILE ...`. The outlets' power is `on` or
`off` in the files.

PowerNet-MIB, below .1.3.6.1.4.1.318.1.1.12: outlet names (3.3.1.1.2), commands (3.3.1.1.4: 1 on, 2 off, 3 reboot) and
states (3.5.1.1.4: 1 on, 2 off).
"""

# ruff: noqa: T201 - what it prints is its protocol

import sys
from pathlib import Path

from power import switch

OUTLETS = {int(number): Path(path) for number, _, path in (word.partition("=") for word in sys.argv[1:])}
BASE = (1, 3, 6, 1, 4, 1, 318, 1, 1, 12)
NAME, COMMAND, STATE = (3, 3, 1, 1, 2), (3, 3, 1, 1, 4), (3, 5, 1, 1, 4)
SIZE = (3, 1, 4, 0)


def table() -> dict[tuple[int, ...], tuple[str, str]]:
    found = {BASE + SIZE: ("integer", str(len(OUTLETS)))}
    for number, path in OUTLETS.items():
        state = "1" if path.read_text() == "on" else "2"
        found[(*BASE, *NAME, number)] = ("string", f"outlet{number}")
        found[(*BASE, *COMMAND, number)] = ("integer", state)
        found[(*BASE, *STATE, number)] = ("integer", state)
    return found


def oid(text: str) -> tuple[int, ...]:
    return tuple(int(part) for part in text.strip().strip(".").split("."))


def say(key: tuple[int, ...] | None) -> None:
    if key is None or key not in table():
        print("NONE")
    else:
        kind, value = table()[key]
        print("." + ".".join(map(str, key)), kind, value, sep="\n")


while command := sys.stdin.readline().strip():
    if command == "PING":
        print("PONG")
        continue
    key = oid(sys.stdin.readline())
    if command == "get":
        say(key)
    elif command == "getnext":
        say(min((other for other in table() if other > key), default=None))
    elif command == "set":
        wanted = sys.stdin.readline().split()[-1].strip('"')
        if key[:-1] == BASE + COMMAND and key[-1] in OUTLETS and wanted in ("1", "2", "3"):
            switch(OUTLETS[key[-1]], "on" if wanted == "1" else "off")
            if wanted == "3":
                switch(OUTLETS[key[-1]], "on")
            print("DONE")
        else:
            print("not-writable")
