"""A management controller that speaks IPMI 2.0: `bmc.py PORT FILE [ADDRESS [PID]]`.

The node's power is `on` or `off` in FILE. Cutting it kills the process PID, which stands for the machine.
"""

# ruff: noqa: T201 - what it prints is its protocol

import os
import signal
import sys
from pathlib import Path

from power import mood, switch
from pyghmi.ipmi import bmc

CHASSIS, CONTROL = 0, 2
NODE_BUSY, INSUFFICIENT_PRIVILEGE = 0xC0, 0xD4
"""Completion codes of IPMI 2.0."""


class Controller(bmc.Bmc):
    def __init__(self, port: int, path: Path, address: str = "127.0.0.1", machine: str = "") -> None:
        super().__init__({"admin": "secret"}, port=port, address=address)
        self.path = path
        self.machine = int(machine or 0)

    def handle_raw_request(self, request, session) -> None:
        now = mood(self.path.parent) if request["netfn"] == CHASSIS else ""
        if now == "busy" or (now == "locked" and request["command"] == CONTROL):
            session.send_ipmi_response(code=NODE_BUSY)
        elif now == "read-only" and request["command"] == CONTROL:
            session.send_ipmi_response(code=INSUFFICIENT_PRIVILEGE)
        else:
            super().handle_raw_request(request, session)

    def get_power_state(self) -> str:
        return self.path.read_text()

    def power_off(self) -> None:
        if self.machine:
            os.kill(self.machine, signal.SIGKILL)
            self.machine = 0
        switch(self.path, "off")

    def power_on(self) -> None:
        switch(self.path, "on")

    def power_reset(self) -> None:
        switch(self.path, "off")
        switch(self.path, "on")

    power_cycle = power_reset


controller = Controller(int(sys.argv[1]), Path(sys.argv[2]), *sys.argv[3:])
print("ready", flush=True)
controller.listen()
