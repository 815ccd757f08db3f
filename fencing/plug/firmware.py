"""Speaks the three protocols of plugs. A state counts only if the plug names it: no answer is never "off".

The sources are the makers' manuals, tasmota.github.io/docs/Commands and shelly-api-docs.shelly.cloud. Outlets count
from 1 here, as on the case. Shelly's protocols count from 0.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, ClassVar, Final

from fencing.plug.web import WRONG_PASSWORD, NoAnswerError, PlugError, Web

TASMOTA_TIMERS: Final = 16
TASMOTA_RULES: Final = 3
TASMOTA_OFF, TASMOTA_TOGGLES, TASMOTA_ALWAYS_ON = 0, 2, 4
"""Values of `PowerOnState`."""
STAYS_OFF: Final = "may stay off after a power failure"
OBEYS_MQTT: Final = "takes orders by MQTT; a retained order would switch it again at each connection"
HAS_ACTIONS: Final = "has actions, which must not switch the outlet"
LOW_LIMIT_W: Final = 1500
"""A Shelly comes with its rating as its power limit. A limit below this one is within the reach of a server."""


@dataclass(frozen=True)
class Plug(ABC):
    """One outlet of a plug. Each method raises PlugError if the plug does not answer."""

    name: ClassVar[str]
    web: Web
    outlet: int
    mac: str

    def is_on(self) -> bool:
        state = self._state()
        if not isinstance(state, bool):
            raise PlugError(f"it reports no state for outlet {self.outlet}")
        return state

    @abstractmethod
    def _state(self) -> object:
        """Return the state, which is a bool if the plug has named one."""

    @abstractmethod
    def switch(self, state: str) -> None:
        """Send the order `on` or `off`."""

    @abstractmethod
    def faults(self) -> Iterator[str]:
        """Yield the settings by which the plug switches by itself, or does not obey."""

    @abstractmethod
    def doubts(self) -> Iterator[str]:
        """Yield the settings that a person should look at."""

    @abstractmethod
    def watts(self) -> object:
        """Return the load, which is a number if the plug has a meter."""


class Tasmota(Plug):
    name = "Tasmota"

    def _ask(self, command: str) -> Any:
        return _command(self.web, command).get(command)

    def _state(self) -> object:
        answer = _command(self.web, f"Power{self.outlet}")
        # A plug with one relay answers without the number, unless it has SetOption26.
        state = answer.get(f"POWER{self.outlet}", answer.get("POWER") if self.outlet == 1 else None)
        return {"ON": True, "OFF": False}.get(str(state).upper())

    def switch(self, state: str) -> None:
        _command(self.web, f"Power{self.outlet} {state}")

    def faults(self) -> Iterator[str]:
        if self._ask("PowerOnState") == TASMOTA_ALWAYS_ON:
            yield "it cannot be switched off; in its console, type: PowerOnState 3"
        if _at(self._ask(f"PulseTime{self.outlet}"), "Set"):
            yield f"a timer switches it back; in its console, type: PulseTime{self.outlet} 0"
        answer = _command(self.web, "Timers")
        # Older versions answer with groups of four timers.
        timers = [_at(group, f"Timer{n + 1}") for group in (answer, *answer.values()) for n in range(TASMOTA_TIMERS)]
        armed = (each for each in timers if _at(each, "Enable") or _at(each, "Arm"))
        if answer.get("Timers") == "ON" and any(_at(each, "Output") == self.outlet for each in armed):
            yield "a schedule switches it; in its console, type: Timers 0"

    def doubts(self) -> Iterator[str]:
        if self._ask("PowerOnState") in (TASMOTA_OFF, TASMOTA_TOGGLES):
            yield f"{STAYS_OFF}; in its console, type: PowerOnState 3"
        for name in (f"Rule{number + 1}" for number in range(TASMOTA_RULES)):
            if "ON" in (rule := self._ask(name), _at(rule, "State")):
                yield f"runs {name}, which must not switch the outlet"
        for name, what in (("MaxPower", "power"), ("MaxEnergy", "energy")):
            # An ESP32 has a limit for each outlet. An ESP8266 has one, and answers without the number.
            answer = _command(self.web, f"{name}{self.outlet}")
            for limit in filter(answer.get, (name, f"{name}{self.outlet}")):
                yield f"switches off at a limit of {what}; in its console, type: {limit} 0"
        if _at(_command(self.web, "Status 6"), "StatusMQT", "MqttHost"):
            yield OBEYS_MQTT

    def watts(self) -> object:
        load = _at(_command(self.web, "Status 10"), "StatusSNS", "ENERGY", "Power")
        return _at(load, self.outlet - 1) if isinstance(load, list) else load


class FirstShelly(Plug):
    name = "Shelly Gen1"

    def _state(self) -> object:
        return self.web.get(f"/relay/{self.outlet - 1}").get("ison")

    def switch(self, state: str) -> None:
        self.web.get(f"/relay/{self.outlet - 1}", turn=state)

    def _settings(self) -> dict[str, Any]:
        return self.web.get(f"/settings/relay/{self.outlet - 1}")

    def faults(self) -> Iterator[str]:
        settings = self._settings()
        return _shelly_faults(settings, scheduled=bool(settings.get("schedule") and settings.get("schedule_rules")))

    def doubts(self) -> Iterator[str]:
        own, common = self._settings(), self.web.get("/settings")
        if own.get("default_state") in ("off", "switch"):
            yield f"{STAYS_OFF}; on its web page, let it restore the last state"
        yield from _low_limit(own.get("max_power") or common.get("max_power"))
        events = self.web.get("/settings/actions").get("actions")
        actions = [each for name in events for each in _list(events, name)] if isinstance(events, dict) else []
        if any(_at(each, "enabled") for each in actions):
            yield HAS_ACTIONS
        if _at(common, "mqtt", "enable"):
            yield OBEYS_MQTT

    def watts(self) -> object:
        meter = self.web.get(f"/meter/{self.outlet - 1}")
        return meter.get("power") if "total" in meter else None  # A model without a meter reports a constant.


class Shelly(Plug):
    name = "Shelly"

    def _call(self, method: str, **parameters: str) -> dict[str, Any]:
        return self.web.get(f"/rpc/Switch.{method}", id=self.outlet - 1, **parameters)

    def _state(self) -> object:
        return self._call("GetStatus").get("output")

    def switch(self, state: str) -> None:
        self._call("Set", on="true" if state == "on" else "false")

    def faults(self) -> Iterator[str]:
        jobs = [job for job in _list(self.web.get("/rpc/Schedule.List"), "jobs") if _at(job, "enable")]
        scheduled = any(
            str(_at(call, "method")).lower().startswith("switch.") and _at(call, "params", "id") == self.outlet - 1
            for job in jobs
            for call in _list(job, "calls")
        )
        return _shelly_faults(self._call("GetConfig"), scheduled=scheduled)

    def doubts(self) -> Iterator[str]:
        settings = self._call("GetConfig")
        if settings.get("initial_state") in ("off", "match_input"):
            yield f"{STAYS_OFF}; on its web page, let it restore the last state"
        if any(_at(script, "running") for script in _list(self.web.get("/rpc/Script.List"), "scripts")):
            yield "runs a script, which must not switch the outlet"
        yield from _low_limit(settings.get("power_limit"))
        if any(_at(hook, "enable") for hook in _list(self.web.get("/rpc/Webhook.List"), "hooks")):
            yield HAS_ACTIONS
        if self.web.get("/rpc/MQTT.GetConfig").get("enable"):
            yield OBEYS_MQTT

    def watts(self) -> object:
        return self._call("GetStatus").get("apower")


def find(web: Web, outlet: int) -> Plug:
    """Return the plug at this address. Raise PlugError if something else is there."""
    about = web.get("/shelly")  # All generations answer this without a password.
    if "mac" in about:
        return (FirstShelly if about.get("gen", 1) == 1 else Shelly)(web, outlet, plain_mac(str(about["mac"])))
    try:
        network = _command(web, "Status 5")
    except NoAnswerError:  # Behind NAT, the Referer does not have the address that Tasmota knows as its own.
        raise PlugError("its web server ignores commands; in Tasmota's console, type: SetOption128 1") from None
    if mac := _at(network, "StatusNET", "Mac"):
        return Tasmota(web, outlet, plain_mac(str(mac)))
    raise PlugError("it answers neither as Tasmota nor as Shelly")


def plain_mac(text: str) -> str:
    return "".join(filter(str.isalnum, text)).upper()


def _command(web: Web, command: str) -> dict[str, Any]:
    login = {"user": web.user, "password": web.password} if web.password else {}
    answer = web.get("/cm", **login, cmnd=command)
    if "password" in str(answer.get("WARNING")):  # Older versions refuse with the status 200.
        raise PlugError(WRONG_PASSWORD)
    return answer


def _shelly_faults(settings: dict[str, Any], *, scheduled: bool) -> Iterator[str]:
    for state in ("on", "off"):
        if settings.get(f"auto_{state}"):
            yield f"a timer switches it {state} again; on its web page, disable Auto {state.upper()}"
    if scheduled:
        yield "a schedule switches it; on its web page, delete the schedule"


def _low_limit(watts: object) -> Iterator[str]:
    if isinstance(watts, int | float) and 0 < watts < LOW_LIMIT_W:
        yield f"switches off at a limit of {watts:g} W; the node must never need that much"


def _at(value: Any, *path: str | int) -> Any:
    """Return a part of an answer, or None if the answer has another shape."""
    try:
        for step in path:
            value = value[step]
    except LookupError, TypeError:
        return None
    return value


def _list(value: object, name: str) -> list[Any]:
    found = _at(value, name)
    return found if isinstance(found, list) else []
