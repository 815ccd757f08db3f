"""Reads from a fence agent's metadata what the agent can do.

The interface of fence agents marks the action `on` with `automatic="1"` (formerly `required`) if nodes must be unfenced
before they may use shared storage. Any action with `on_target="1"` must run on the node itself, for example to register
the key of that node's path to a disk. The parameter for the node is `plug`. `port` is its old name, and some agents
have only that one. A parameter names the old parameter that it replaces.
"""

from typing import Final

from lxml import etree

from agents.common.durations import milliseconds
from fencing.devices import HOST_ARGUMENTS, AgentAbilities

_TRUE: Final = frozenset(("1", "true", "yes", "on", "y"))
_FOLLOW_PLUG: Final = frozenset(("fence_powerman", "fence_vmware"))
"""Agents that control several machines, although their metadata describe `plug` as an address."""


def from_metadata(text: str) -> AgentAbilities | None:
    """Return the abilities in an agent's metadata; None when the text has no valid metadata."""
    begin = text.find("<resource-agent")
    if begin < 0:
        return None
    parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False, remove_comments=True)
    try:
        root = etree.fromstring(text[begin:].strip().encode(), parser)
    except etree.XMLSyntaxError:
        return None
    actions = {action.get("name", ""): action for action in root.iterfind("actions/action")}
    parameters = {parameter.get("name", ""): parameter for parameter in root.iterfind("parameters/parameter")}
    argument = next((name for name in HOST_ARGUMENTS if name in parameters), "")
    names = {argument}
    if argument == HOST_ARGUMENTS[0]:
        plug, port = (parameters.get(name) for name in HOST_ARGUMENTS)
        assert plug is not None
        old = port is not None and _says(port, "deprecated")
        names |= {plug.get("obsoletes", argument)} | ({HOST_ARGUMENTS[1]} if old or port is None else set())
    unfencing = actions.get("on")
    # fence_ipmilan(8): "-n, --plug=[ip]: IP address or hostname of fencing device (together with --port-as-ip)"
    by_address = "port_as_ip" in parameters and root.get("name") not in _FOLLOW_PLUG
    without_target = not argument and "nodename" not in parameters
    times = {name: milliseconds(action.get("timeout")) for name, action in actions.items()}
    return AgentAbilities(
        actions=frozenset(actions),
        host_argument=argument,
        plug_names=frozenset(names),
        on_target=frozenset(name for name, action in actions.items() if _says(action, "on_target")),
        automatic=unfencing is not None and (_says(unfencing, "automatic") or _says(unfencing, "required")),
        advised_ms={name: ms for name, ms in times.items() if ms},
        one_machine="list" not in actions and (by_address or without_target),
        method=_method(parameters),
        library="power_timeout" in parameters,
    )


def _method(parameters: dict[str, etree._Element]) -> str:
    """Return how an agent says that it reboots; "" if it does not say."""
    content = parameters["method"].find("content") if "method" in parameters else None
    return "" if content is None else content.get("default", "")


def _says(element: etree._Element, name: str) -> bool:
    return element.get(name, "").lower() in _TRUE
