"""The set-up's plan and the fencer with Debian's agents, above imitations that also refuse and are busy."""

import asyncio
import subprocess
from contextlib import contextmanager
from dataclasses import replace

import fence_endpoints as endpoints
import pytest
from fence_endpoints import Plugs
from fence_room import Room, device

from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.types import AgentId, Operation
from crm.core.fencing.configuration import FenceConfiguration
from crm.workflows.fencing import devices
from crm.workflows.fencing.survey import Machine, Site
from crm.workflows.fencing.ways import PLUG, WAYS, NotPossible, Request
from fencing.moved_guests import asking_why

KINDS = [name for name, way in WAYS.items() if way.has_devices and way is not PLUG]
PATIENT = {"login_timeout": "20", "shell_timeout": "20", "power_wait": "0"}
pytestmark = [
    pytest.mark.extended,
    pytest.mark.needs(
        "root", "ipmitool", "sshd", "/usr/lib/python3/dist-packages/pyghmi", *(WAYS[each].agent for each in KINDS)
    ),
]


class Members:
    """Answers `fencing.probe` in the place of the daemons."""

    def call(self, method, node, agent, parameters, action):
        if action == "last-trial":
            return {"text": ""}
        operation = Operation(AgentId("stonith", "", agent), action, "setup", parameters, timeout_ms=60_000)
        result = asyncio.run(Runner(AgentPaths()).run(operation))
        return {"ok": result.ok, "rc": result.rc, "text": result.exit_reason, "output": result.stdout}


@pytest.fixture
def plugs(tmp_path):
    return Plugs(tmp_path / "plugs", "102", "101")


@contextmanager
def serving(kind, plugs, address="127.0.0.1"):
    """Yield what a person would ask for, to fence n2 as the machine 102."""
    if kind == "ipmi":
        with endpoints.bmc(plugs, "102") as at:
            yield Request(WAYS[kind], {"n2": f"{address}:{at['port']}"}, "admin", "secret", {**PATIENT, "cipher": "3"})
        return
    api = endpoints.web_api(kind, plugs, "102", "101", address=address.strip("[]"))
    with endpoints.hypervisor(plugs) if kind == "libvirt" else api as at:
        del at["ip"]
        places = {"n2": f"{address}:{at.pop('ipport')}/102"}
        yield Request(WAYS[kind], places, at.pop("username"), at.pop("password", ""), at | PATIENT)


def planned(request):
    site = Site("web", "n1", dict.fromkeys(("n1", "n2"), Machine()))
    return devices.plan(Members(), site, request, FenceConfiguration(), (), retry=False)


def refusal(request):
    with pytest.raises(NotPossible) as raised:
        planned(request)
    return str(raised.value)


@pytest.mark.parametrize("kind", KINDS)
def test_a_planned_device_confirms_only_what_it_has_switched(kind, plugs):
    with serving(kind, plugs) as request:
        plan = planned(request)
        assert any("cannot confirm the fencing" in each for each in plan.warnings)
        agent, parameters = plan.trials[0].agent, plan.trials[0].parameters
        room = Room([device("power", agent, **parameters)], proves=True)
        assert room.fence("n2").confirmed, room.results
        # The refusals come last, because the request of an agent that has timed out may still be on its way.
        hasty = device("power", agent, **parameters, pcmk_off_timeout="4s", pcmk_off_retries="1")
        for mood in ("busy", "locked", "read-only"):
            plugs[".mood"] = mood
            assert not Room([hasty], proves=True).fence("n2", "off").confirmed
    assert plugs.journal == ["off 102", "on 102"], room.results


@pytest.mark.parametrize("kind", KINDS)
def test_the_set_up_says_what_to_try_if_a_device_refuses(kind, plugs):
    with serving(kind, plugs) as request:
        assert "the login" in refusal(replace(request, user="stranger"))
        if request.way.https:
            assert "ssl_insecure=1" in refusal(replace(request, options=PATIENT))
        if request.way.part:
            assert "1029" in refusal(replace(request, places={"n2": request.places["n2"] + "9"}))
        plugs[".mood"] = "busy"
        assert "busy" in refusal(request)
    assert plugs.journal == []


@pytest.mark.parametrize("kind", [each for each in KINDS if WAYS[each].https])
def test_a_device_is_reached_over_ipv6(kind, plugs):
    with serving(kind, plugs, "[::1]") as request:
        assert planned(request).trials[0].parameters["ip"] == "[::1]"


def test_proxmox_fences_a_guest_while_another_host_is_down(plugs):
    plugs[".pve1-down"] = ""
    with serving("proxmox", plugs) as request:
        (trial,) = planned(request).trials
        answer = Room([device("power", trial.agent, **trial.parameters)], proves=True).fence("n2", "off")
    assert (answer.confirmed, plugs.journal) == (True, ["off 102"]), answer.text


def test_each_node_of_a_chassis_needs_its_own_system(plugs):
    with serving("redfish", plugs) as request:
        chassis = request.places["n2"].removesuffix("/102")
        assert len(planned(replace(request, places={"n1": f"{chassis}/101", **request.places})).statements) == 2
        assert "n1=ADDRESS/SYSTEM" in refusal(replace(request, places={"n1": chassis, **request.places}))


@pytest.mark.parametrize(
    ("state", "more", "confirmed"),
    [
        ("shut off (crashed)", {}, True),
        ("shut off (unknown)", {}, True),
        ("crashed (panicked)", {}, True),
        ("shut off (migrated)", {}, False),
        ("shut off (saved)", {}, False),
        ("pmsuspended (unknown)", {}, False),
        ("", {}, False),
        ("", {"missing_as_off": "1"}, True),
    ],
)
def test_a_guest_that_is_off_already_is_fenced_only_if_it_has_ended(state, more, confirmed, plugs):
    if state:
        plugs["n2"] = state
    with endpoints.hypervisor(plugs) as access:
        answer = Room([device("host", "fence_virsh", pcmk_host_list="n2", **access, **more)], proves=True).fence("n2")
    assert (answer.confirmed, plugs.journal) == (confirmed, []), answer.text
    assert ("has moved" in answer.text) is ("migrated" in state)


def test_a_guest_that_has_left_all_named_hosts_is_not_fenced(plugs):
    plugs["n2"] = "shut off (migrated)"
    with endpoints.hypervisor(plugs) as access:
        hosts = f"{access.pop('ip')}:{access.pop('ipport')}"
        host = device(
            "hosts", "fence_vigil_libvirt", hosts=hosts, pcmk_host_list="n2", pcmk_reboot_retries="1", **access
        )
        answer = Room([host]).fence("n2")
    assert not answer.confirmed and "has moved" in answer.text


@pytest.mark.parametrize(
    ("agent", "state", "confirmed"),
    [
        ("fence_virsh", "on", False),
        ("fence_vigil_libvirt", "on", False),
        ("fence_vigil_libvirt", "shut off (saved)", False),
        ("fence_vigil_libvirt", "pmsuspended (unknown)", False),
        ("fence_vigil_libvirt", "", True),
    ],
)
def test_a_guest_that_outlives_its_end_or_can_wake_up_is_not_fenced(agent, state, confirmed, plugs):
    plugs[".mood"] = "stuck"
    if state:
        plugs["n2"] = state
    with endpoints.hypervisor(plugs) as access:
        if agent == "fence_vigil_libvirt":
            access["hosts"] = f"{access.pop('ip')}:{access.pop('ipport')}"
        host = device("host", agent, pcmk_host_list="n2", pcmk_off_retries="1", **access, **PATIENT)
        answer = Room([host], proves=True).fence("n2", "off")
    assert answer.confirmed is confirmed, answer.text
    assert confirmed or "still runs" in answer.text or "has ended" in answer.text


@pytest.mark.needs("virsh")
@pytest.mark.parametrize(("order", "said"), [("suspend", "running"), ("destroy", ""), ("managedsave", "error:")])
def test_the_question_understands_the_real_virsh(order, said):
    once = f'LC_ALL=C timeout -s KILL 20 virsh -q -c test:///default "{order} test; $*"'
    virsh = f"ask() {{ {once} || {once}; }}"  # On a busy machine, virsh 9.0 sometimes hangs.
    line = f"{virsh}; ask domstate {asking_why({'plug': 'test'})['plug']}"
    assert subprocess.run(["bash", "-c", line], capture_output=True, text=True, check=True).stdout.strip() == said
