"""Finds mistakes in a fence device's parameters when it is configured, and not when a node must be fenced.

Theory of operation. The fencer uses a default for every `pcmk_*` parameter that is invalid, because a device with a
wrong delay is better than none. So a mistake stays unnoticed until the device is needed, and then the device protects
no node, or not as intended. `check_device` reports mistakes in advance: unknown names, invalid values, nodes that do
not exist, one outlet for several nodes. Parameters of the agent itself are checked with its metadata
(`agents.runner.metadata.check_parameters`). This module only checks how the agent gets the target node.
"""

import difflib
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from lxml import etree

from agents.types import AgentId
from fencing.devices import (
    ACTIONS,
    COMPANIONS,
    POWERLESS,
    PREFIX,
    TRUE,
    AgentAbilities,
    Device,
    HostCheck,
    host_list,
    host_map,
    read,
)

ERROR: Final = "error"
WARNING: Final = "warning"
KNOWN: Final = frozenset(
    (
        *("pcmk_host_argument", "pcmk_host_map", "pcmk_host_list", "pcmk_host_check"),
        *("pcmk_delay_max", "pcmk_delay_base", "pcmk_action_limit"),
        *(f"pcmk_{action}_{what}" for action in ACTIONS for what in ("action", "timeout", "retries")),
    )
)
"""All parameters that Pacemaker documents for every fence device."""
CONTROLLERS: Final = frozenset(
    (
        *("fence_ipmilan", "fence_idrac", "fence_imm", "fence_redfish", "fence_amt", "fence_drac", "fence_rsa"),
        *("fence_ilo", "fence_ilo2", "fence_ilo3", "fence_ilo4", "fence_ilo5", "fence_rsb", "fence_alom"),
        *("fence_ilo3_ssh", "fence_ilo4_ssh", "fence_ilo5_ssh", "fence_ilo_ssh", "fence_ilo_mp"),
    )
)
"""Agents of management controllers, for checks without the agents' metadata."""
_OF_CONTROLLERS: Final = AgentAbilities(frozenset(("on", "off", "reboot", "status", "monitor")), one_machine=True)
_LISTS: Final = ("pcmk_host_list", "pcmk_host_map", "pcmk_delay_base")


@dataclass(frozen=True, slots=True)
class Mistake:
    """A mistake in a device's parameters.

    `element` is the id of the `nvpair`, or of the device if there is none. `attribute` is the parameter's name. The
    message has the expected value.
    """

    severity: str
    element: str
    attribute: str
    message: str


def check_device(
    device: etree._Element, abilities: AgentAbilities | None, nodes: Collection[str], agent: AgentId | None = None
) -> list[Mistake]:
    """Return all mistakes in a `stonith` primitive or template.

    `abilities`: the abilities of its agent (`fencing.abilities.from_metadata`), None when unknown. `nodes`: the names
    of all nodes, including remote ones; if empty, names are not checked. `agent`: needed if the element itself does not
    name it.
    """
    identity = device.get("id", "")
    pairs = {
        pair.get("name", ""): (pair.get("id", "") or identity, pair.get("value", ""))
        for pair in device.iterfind("instance_attributes/nvpair")
    }
    parameters = {name: value for name, (_, value) in pairs.items()}
    agent = agent or AgentId("stonith", "", device.get("type", ""))
    if abilities is None and agent.type in CONTROLLERS:
        abilities = _OF_CONTROLLERS
    made, problems = read(identity, agent, parameters, abilities=abilities)

    def mistake(severity: str, name: str, message: str) -> Mistake:
        return Mistake(severity, pairs.get(name, (identity, ""))[0], name, message)

    found = [mistake(ERROR, name, _unknown(name)) for name in pairs if name.startswith(PREFIX) and name not in KNOWN]
    found += [mistake(ERROR, problem.parameter, problem.message) for problem in problems]
    found += [mistake(WARNING, name, message) for name, message in _strangers(parameters, nodes)]
    found += [mistake(WARNING, name, message) for name, message in _aims(made, parameters, abilities)]
    found += [mistake(WARNING, name, message) for name, message in early(made)]
    if agent.type in POWERLESS:
        found.append(mistake(WARNING, "type", f"{agent.type} {POWERLESS[agent.type]}"))
    elif agent.type in COMPANIONS and not _is_in_a_level(device):
        text = (
            f"{agent.type} fences nobody, it {COMPANIONS[agent.type]}; expected a fencing level that names {identity}"
        )
        found.append(mistake(WARNING, "type", text))
    return found


def _is_in_a_level(device: etree._Element) -> bool:
    """Return whether a fencing level of the device's configuration names it."""
    levels = device.getroottree().iterfind(".//fencing-level")
    return any(device.get("id") in re.split(r"[\s,]+", level.get("devices", "")) for level in levels)


def _unknown(name: str) -> str:
    near = difflib.get_close_matches(name, sorted(KNOWN), 1)
    return f"there is no parameter {name}" + (f"; did you mean {near[0]}?" if near else "")


def _strangers(parameters: Mapping[str, str], nodes: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield parameters that name unknown nodes. Case does not matter."""
    known = {node.lower() for node in nodes}
    for name in _LISTS if known else ():
        text = parameters.get(name, "")
        if name == "pcmk_host_list":
            named = host_list(text)
        elif name == "pcmk_delay_base" and ":" not in text and "=" not in text:
            continue
        else:
            named = [node for node, _ in host_map(text, name, lambda *_: None)]
        wrong = [node for node in dict.fromkeys(named) if node.lower() not in known]
        if wrong:
            are = "is no node" if len(wrong) == 1 else "are no nodes"
            yield name, f"{', '.join(wrong)} {are} of this cluster; expected some of {', '.join(sorted(nodes))}"


def early(device: Device) -> Iterator[tuple[str, str]]:
    """Yield parameters with which the agent reports success for a node that may still run."""
    if device.parameters.get("missing_as_off", "").lower() in TRUE:
        # fence_virsh(8): "--missing-as-off: Missing port returns OFF instead of failure"
        yield "missing_as_off", "a node whose plug the device does not know counts as fenced; expected 0"
    if device.parameters.get("method") == "cycle" and device.agent.type in CONTROLLERS:
        # fence_ipmilan(8): "This fence agent might report success before the node is powered off"
        yield "method", "a node may still run when method=cycle reports success; expected onoff"
    for action in ("reboot", "off"):
        if device.rule(action).name == "diag":
            # fence_ipmilan(8): "diag: Pulse a diagnostic interrupt (NMI) directly to the processor(s)"
            text = "a node that ignores the interrupt runs on, and counts as fenced; expected off or reboot"
            yield f"{PREFIX}{action}_action", text


def _aims(device: Device, parameters: Mapping[str, str], abilities: AgentAbilities | None) -> Iterator[tuple[str, str]]:
    """Yield mistakes that would make the device fence the wrong node, or none."""
    if device.check is HostCheck.STATIC_LIST and not device.hosts and not device.plugs:
        yield "pcmk_host_check", "static-list needs pcmk_host_list or pcmk_host_map: the device protects nobody"
    nameless = device.always_same and device.check in (HostCheck.STATUS, HostCheck.NONE)
    if nameless and not device.hosts and not device.plugs:
        text = (
            f"{device.agent.type} always acts on the same machine; expected the name of that node, "
            f"or it may not be used"
        )
        yield "pcmk_host_list", text
    names = () if not device.host_argument else sorted((abilities or device.abilities).plug_names)
    fixed = next((name for name in names if parameters.get(name) not in (None, "", "dynamic")), None)
    hosts = sorted(device.hosts | device.plugs.keys())
    if fixed is not None and len(hosts) > 1 and device.ends_life:
        yield (
            fixed,
            (
                f"{fixed}={parameters[fixed]} is switched whichever of {', '.join(hosts)} is to be fenced; "
                f"expected a device for each, or pcmk_host_map in its place"
            ),
        )
