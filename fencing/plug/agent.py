"""The actions of `fence_vigil_plug`.

Theory of operation. A power supply bridges a short gap, and a timer or a home automation may switch a plug on again.
So `off` succeeds only if the plug reports "off" at each look during `power_wait`. Plugs often get their address by
DHCP. With `mac`, the agent refuses any other plug that answers there.
"""

import json
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from fencing.agent_options import format_metadata, read_options
from fencing.plug.firmware import Plug, find, plain_mac
from fencing.plug.web import PlugError, Web

OK, FAILED, IS_OFF = 0, 1, 2
LOOKS_PER_S: Final = 4
ATTEMPTS: Final = 4
MAX_NUMBER: Final = 65_535
POWER_WAIT_S: Final = 2
ACTIONS: Final = ("on", "off", "reboot", "status", "monitor", "describe", "metadata")
PARAMETERS: Final = {
    "action": ("string", "reboot", "Fencing action"),
    "ip": ("string", "", "Address or name of the plug"),
    "ipport": ("integer", "80", "Port of its web server"),
    "outlet": ("integer", "1", "Number of the outlet, from 1"),
    "username": ("string", "admin", "User of its web server"),
    "password": ("string", "", "Password of its web server"),
    "mac": ("string", "", "MAC address of the plug. Any other plug is refused"),
    "power_wait": (
        "integer",
        str(POWER_WAIT_S),
        "Seconds for which the plug must stay off until the node counts as off",
    ),
    "on_delay": ("integer", "5", "Seconds before the power returns. Many machines start only after such a pause"),
    "method": ("string", "onoff", "A reboot is off, and then on"),
}
"""Type, default and description by name."""
Sleep = Callable[[float], object]


def main(arguments: Sequence[str]) -> int:
    """Run the agent, and return its exit code."""
    options: dict[str, str] = {}
    try:
        options = read_options(arguments, sys.stdin)
        return act(options)
    except PlugError as error:
        sys.stderr.write(f"the plug at {options['ip']} cannot be used: {error}\n")
    except ValueError as error:
        sys.stderr.write(f"fence_vigil_plug: {error}\n")
    return FAILED


def act(given: Mapping[str, str], sleep: Sleep = time.sleep) -> int:
    """Carry out an action, and return the exit code. Raise ValueError for wrong options, and PlugError."""
    options = {name: given.get(name) or default for name, (_, default, _) in PARAMETERS.items()}
    action = options["action"].replace("meta-data", "metadata")
    if action not in ACTIONS:
        raise ValueError(f"unknown action {action!r}; expected one of {', '.join(ACTIONS)}")
    if action == "metadata":
        sys.stdout.write(_metadata())
        return OK
    wait_s, delay_s = _number(options, "power_wait", 1), _number(options, "on_delay", 0)
    plug = _connect(options, sleep)
    is_on = plug.is_on()  # This also shows that the outlet exists. Tasmota may take another one for a wrong number.
    if action == "status":
        return OK if is_on else IS_OFF
    if action in ("monitor", "describe") and (faults := list(plug.faults())):
        raise PlugError(". Also, ".join(faults))
    if action == "describe":
        json.dump(
            {"firmware": plug.name, "mac": plug.mac, "watts": plug.watts(), "doubts": [*plug.doubts()]}, sys.stdout
        )
    if action in ("off", "reboot"):
        _cut(plug, wait_s, sleep)
    if action == "reboot" or (action == "on" and not is_on):
        sleep(delay_s)
        _switch(plug, "on", sleep)
    return OK


def _connect(options: Mapping[str, str], sleep: Sleep) -> Plug:
    if not options["ip"]:
        raise ValueError("ip is missing; expected the address of the plug")
    web = Web(options["ip"], _number(options, "ipport", 1), options["username"], options["password"], sleep)
    plug = find(web, _number(options, "outlet", 1))
    if options["mac"] and plain_mac(options["mac"]) != plug.mac:
        raise PlugError(f"another plug has this address now: its MAC is {plug.mac}, expected {options['mac']}")
    return plug


def _switch(plug: Plug, state: str, sleep: Sleep) -> None:
    """Send an order until the plug reports that state. On a WLAN, the order or only its answer may be lost."""
    for _ in range(ATTEMPTS):
        failure = PlugError(f"it was told to switch {state}, and is not {state}")
        try:
            plug.switch(state)
            if plug.is_on() == (state == "on"):
                return
        except PlugError as error:
            failure = error
        sleep(1 / LOOKS_PER_S)
    raise failure


def _cut(plug: Plug, wait_s: int, sleep: Sleep) -> None:
    _switch(plug, "off", sleep)
    for _ in range(wait_s * LOOKS_PER_S):
        sleep(1 / LOOKS_PER_S)
        if plug.is_on():
            raise PlugError(f"a timer, a rule or a program has switched it on again within {wait_s} s")


def _number(options: Mapping[str, str], name: str, least: int) -> int:
    if not options[name].isdecimal() or not least <= int(options[name]) <= MAX_NUMBER:
        raise ValueError(f"{name} is {options[name]!r}; expected a number from {least} to {MAX_NUMBER}")
    return int(options[name])


def _metadata() -> str:
    return format_metadata(
        "fence_vigil_plug",
        "Switched plug: Tasmota or Shelly",
        "Cuts the power of one node by a switched plug, and reads the state back. "
        "crm fencing setup configures and tests it.",
        PARAMETERS,
        ("ip",),
        ACTIONS,
    )
