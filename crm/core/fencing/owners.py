"""Finds the node of a fence device that acts on one machine only.

Theory of operation. A management controller resets its own machine, whichever node it is asked about, and so does a
device with a fixed plug. If such a device names no node, its `status` would claim that it can fence every node. It
would reset a healthy machine, and the lost node would count as off while it still writes. So a device like this is used
only for the node that it certainly belongs to:

- the only one in `pcmk_host_list` or `pcmk_host_map`
- the one whose name is the plug
- the one whose fencing levels name the device
- of two members, the one that may not use it (`location fence-n1 -inf: n1`, an old custom)

Otherwise the device fences nobody, and this is reported.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from fencing.devices import Device, HostCheck, Problem
from fencing.topology import Level, levels_for


def with_owner(
    device: Device, attributes: Mapping[str, Mapping[str, str]], levels: Iterable[Level], remotes: Collection[str]
) -> tuple[Device, Problem | None]:
    """Return the device, limited to the node that it belongs to. Also return a problem if that node is unknown.

    `attributes`: of all nodes, by name. `remotes`: those that are no members. Devices that can tell nodes apart are
    returned unchanged.
    """
    if not device.always_same or device.check is HostCheck.DYNAMIC_LIST or len(attributes) < 2:
        return device, None
    levels = tuple(levels)
    listed = device.hosts | device.plugs.keys()
    named = {node for node in attributes if node.lower() in listed}
    if device.check is HostCheck.STATIC_LIST and (len(named) < 2 or not device.ends_life):
        return device, None
    by_plug = {node for node in attributes if node.lower() == device.fixed_plug.lower()}
    by_level = {
        node for node in attributes if any(device.id in level for level in levels_for(levels, node, attributes[node]))
    }
    by_ban = device.barred if len(attributes) - len(remotes) == 2 and len(device.barred) == 1 else frozenset()
    owners = next((found for found in (named, by_plug, by_level, by_ban) if len(found) == 1), frozenset[str]())
    hosts = frozenset(node.lower() for node in owners)
    plugs = {node: plug for node, plug in device.plugs.items() if node in hosts}
    used = replace(device, check=HostCheck.STATIC_LIST, hosts=hosts, plugs=plugs)
    if owners:
        return used, None
    text = f"{device.agent.type} always acts on the same machine; expected the name of that node, or it is not used"
    return used, Problem(device.id, "pcmk_host_list", text)
