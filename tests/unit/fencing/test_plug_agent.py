"""The agent for switched plugs, against imitations of each firmware."""

import json
import random
from collections.abc import Callable, Iterator

import pytest
from fence_parts.plug import FIRMWARES, Imitation, serving

from fencing.plug.agent import IS_OFF, OK, act
from fencing.plug.web import PlugError


@pytest.fixture(params=FIRMWARES)
def plug(request: pytest.FixtureRequest) -> Iterator[Imitation]:
    with serving(Imitation(request.param, password='sé&same "1')) as found:
        yield found


def run(plug: Imitation, action: str, sleep: Callable[[float], object] = lambda _: None, **more: str) -> int:
    given = {"ip": "127.0.0.1", "ipport": str(plug.port), "password": plug.password, "mac": plug.mac.lower()}
    return act({**given, "action": action, **more}, sleep)


def test_it_switches_and_reads_the_state_back(plug: Imitation) -> None:
    changes: list[str] = []
    plug.wired = changes.append
    codes = [run(plug, action) for action in ("monitor", "off", "status", "on", "status", "reboot")]
    assert codes == [OK, OK, IS_OFF, OK, OK, OK]
    assert changes == ["off", "on", "off", "on"]


def test_a_plug_that_stays_on_or_comes_on_again_has_not_fenced(plug: Imitation) -> None:
    with pytest.raises(PlugError, match="switched it on again"):
        run(plug, "off", lambda _: plug.switch("on"))
    plug.stuck = True
    with pytest.raises(PlugError, match="is not off"):
        run(plug, "off")


def test_an_order_whose_answer_is_lost_is_sent_again(plug: Imitation) -> None:
    def switch_and_hang_up(state: str) -> None:
        plug.on = state == "on"
        raise ConnectionResetError

    plug.wired = switch_and_hang_up
    assert [run(plug, action) for action in ("off", "status", "on", "status")] == [OK, IS_OFF, OK, OK]


def test_the_monitor_names_a_timer_and_a_schedule(plug: Imitation) -> None:
    plug.timer_s, plug.scheduled = 5, True
    with pytest.raises(PlugError, match=r"a timer switches it.*a schedule switches it"):
        run(plug, "monitor")


def test_nothing_is_switched_with_a_wrong_plug_outlet_or_password(plug: Imitation) -> None:
    for name, text in (("mac", "another plug"), ("outlet", "no state for outlet 2"), ("password", "refuses the user")):
        with pytest.raises(PlugError, match=text):
            run(plug, "off", **{name: "2"})
    assert plug.on


def test_no_garbled_answer_counts_as_off(plug: Imitation) -> None:
    dice = random.Random(7)

    def garble(value: object) -> object:
        if dice.random() < 0.15:
            return dice.choice([None, 0, "", "x", [], {}, [1]])
        return {name: garble(each) for name, each in value.items()} if isinstance(value, dict) else value

    plug.stuck, plug.garble, plug.password = True, garble, ""
    for _ in range(30):
        with pytest.raises(PlugError):
            run(plug, "off")


def test_a_busy_plug_is_asked_again_and_is_called_busy_in_the_end(plug: Imitation) -> None:
    plug.busy, plug.wired = 3, lambda _: setattr(plug, "busy", 6)
    assert run(plug, "off") == OK and not plug.on
    plug.busy = 1000
    with pytest.raises(PlugError, match="still busy"):
        run(plug, "status")


def test_one_nonce_serves_a_whole_reboot() -> None:
    with serving(Imitation("shelly2", password="secret")) as plug:
        run(plug, "reboot")
    assert list(plug.nonces.values()) == [13]


def test_a_shelly_that_drops_our_nonce_and_has_no_other_is_waited_for() -> None:
    def crowd(_: str) -> None:
        plug.nonces, plug.full = {}, 2

    with serving(Imitation("shelly2", crowd, password="secret", full=2)) as plug:
        assert run(plug, "off") == OK and not plug.on


def test_tasmota_gets_its_address_as_the_referer_or_the_option_is_named() -> None:
    with serving(Imitation("tasmota")) as plug:
        assert run(plug, "status", ip="localhost") == OK
        plug.own_address = "192.0.2.7"
        with pytest.raises(PlugError, match="SetOption128 1"):
            run(plug, "status")


def test_limits_actions_and_mqtt_get_a_warning(plug: Imitation, capsys) -> None:
    run(plug, "describe")
    assert json.loads(capsys.readouterr().out)["doubts"] == []
    plug.automated = True
    assert run(plug, "describe") == OK
    said = capsys.readouterr().out
    assert "at a limit" in said and "MQTT" in said and ("actions" in said or plug.firmware == "tasmota")


def test_a_limit_for_one_outlet_of_tasmota_gets_a_warning(capsys) -> None:
    with serving(Imitation("tasmota", automated=True, esp32=True)) as plug:
        run(plug, "describe")
    assert "type: MaxPower1 0" in capsys.readouterr().out
