"""Runs the Linux-HA fencing plugins of cluster-glue as if they were fence agents.

Theory of operation. There are two kinds. `external/NAME` is a program. It gets its parameters in the environment, and
an action with the host as arguments (`reset n1`). Any other name is a library, which the `stonith` command of
cluster-glue loads. That command also gets the parameters in the environment (`-E`), so that no password appears in a
list of processes.

The caller uses the words of the FenceAgentAPI. `reboot` becomes `reset`, `list` becomes `gethosts`, and `monitor`
becomes `status`, which tests the device. These plugins cannot tell the state of one host, so they have no `status` of a
node. The host's name comes from `plug`, else from `nodename`.

Their descriptions list the operations of a resource (`start`, `stop`). `describe` replaces these with the actions of
the device.
"""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from lxml import etree

from agents.common.linux import presence
from agents.runner.command import Command
from agents.types import Operation

ENV_PLUGINS: Final = "VIGIL_STONITH_PLUGINS"
"""Environment variable with colon-separated folders, each with `external/` and `stonith2/`.

They are searched before the installed ones.
"""
INSTALLED: Final = (Path("/usr/lib/stonith/plugins"), Path("/usr/lib64/stonith/plugins"))
GLUE: Final = "/usr/share/cluster-glue"
"""Folder in PATH from which plugins load `ha_log.sh`."""
EXTERNAL: Final = "external/"
STONITH: Final = "stonith"
HOST: Final = ("plug", "nodename")
"""Parameters that name the host. The first one takes precedence."""
DIRECT: Final[Mapping[str, str]] = {
    "reboot": "reset",
    "off": "off",
    "on": "on",
    "monitor": "status",
    "list": "gethosts",
}
BY_COMMAND: Final[Mapping[str, tuple[str, ...]]] = {
    "reboot": ("-T", "reset"),
    "off": ("-T", "off"),
    "on": ("-T", "on"),
    "monitor": ("-S",),
    "list": ("-l",),
}
ON_A_HOST: Final = frozenset(("reboot", "off", "on"))
_LOADERS: Final = frozenset(("external", "rhcs"))
"""Libraries that only load other plugins."""
_LOGGING: Final[Mapping[str, str]] = {
    "HA_LOGD": "no",
    "HA_LOGFACILITY": "none",
    "HA_LOGFILE": "/dev/stderr",
    "HA_LOGTAG": "plugin",
}
"""Variables that make `ha_log.sh` write to standard error, where the reason of a failure is read."""
LOG_PREFIX: Final = r"plugin\[\d+\]:\s+\w+:\s+\+?\w{3} +\d+ [\d:]+ "
"""Beginning of a line from `ha_log.sh`."""
_SECTION: Final = "--- vigil: next section ---"
_ASK_ALL: Final = f"""for what in getinfo-devname getinfo-devdescr getconfignames; do "$0" $what || exit; echo "{_SECTION}"; done
exec "$0" getinfo-xml"""  # noqa: E501


class UnusablePluginError(ValueError):
    """Raised when a plugin does not support a request, or when its description cannot be read."""


@dataclass(frozen=True, slots=True)
class Plugin:
    """Installed plugin. `program` is the plugin itself if it is external, else the `stonith` command."""

    name: str
    program: str

    @property
    def external(self) -> bool:
        return self.name.startswith(EXTERNAL)


def folders(environment: Mapping[str, str] | None = None) -> tuple[Path, ...]:
    """Return the folders that are searched for plugins."""
    text = (os.environ if environment is None else environment).get(ENV_PLUGINS, "")
    return (*(Path(part) for part in text.split(":") if part), *INSTALLED)


def installed(environment: Mapping[str, str] | None = None) -> list[str]:
    """Return the names of all installed plugins, sorted, as `stonith -L` prints them."""
    found: set[str] = set()
    for folder in folders(environment):
        found.update(EXTERNAL + path.name for path in _files(folder / "external") if os.access(path, os.X_OK))
        found.update(path.stem for path in _files(folder / "stonith2") if path.suffix == ".so")
    return sorted(found - _LOADERS)


def find(name: str, environment: Mapping[str, str] | None = None) -> Plugin | None:
    """Return the plugin of this name, or None."""
    for folder in folders(environment):
        if name.startswith(EXTERNAL):
            path = folder / name
            if presence.is_file(path) and path.parent == folder / "external":
                return Plugin(name, str(path))
        elif "/" not in name and name not in _LOADERS and presence.is_file(folder / "stonith2" / f"{name}.so"):
            return Plugin(name, STONITH)
    return None


def command(plugin: Plugin, action: str, operation: Operation, environment: Mapping[str, str]) -> Command:
    """Return the command for an action of the FenceAgentAPI.

    Raise UnusablePluginError if the plugin does not support it, or no host is named.
    """
    environment = {**environment, **_LOGGING, "PATH": f"{environment.get('PATH', '')}:{GLUE}"}
    if action == "metadata":
        return Command(_ask_for_description(plugin), environment)
    word = DIRECT.get(action)
    if word is None:
        raise UnusablePluginError(f"{plugin.name} has no action {action}, expected one of {', '.join(DIRECT)}")
    host = next((operation.parameters[name] for name in HOST if operation.parameters.get(name)), "")
    if action in ON_A_HOST and not host:
        raise UnusablePluginError(f"{action} needs plug, the host to act on")
    parameters = {name: value for name, value in operation.parameters.items() if name != "plug"}
    hosts = (host,) if action in ON_A_HOST else ()
    if plugin.external:
        return Command((plugin.program, word, *hosts), {**environment, **parameters})
    options = BY_COMMAND[action]
    return Command((plugin.program, "-t", plugin.name, "-E", *options, *hosts), {**environment, **parameters})


def hosts(output: str) -> str:
    """Convert a plugin's list of hosts to the format of fence agents: one host per line."""
    return "".join(f"{host}\n" for host in output.split())


def describe(plugin: Plugin, output: str) -> str:
    """Convert a plugin's description to the format of fence agents. Raise UnusablePluginError if it cannot be read."""
    if plugin.external:
        shortdesc, longdesc, names, xml = _sections(plugin, output)
    else:
        shortdesc, longdesc, names, xml = "", "", "", output
    parser = etree.XMLParser(resolve_entities=False, no_network=True, load_dtd=False, remove_comments=True)
    try:
        found = etree.fromstring(xml[max(0, xml.find("<")) :].strip().encode(), parser)
    except etree.XMLSyntaxError as error:
        raise UnusablePluginError(f"{plugin.name} describes itself in broken XML: {error.msg}") from None
    parameters = found if found.tag == "parameters" else found.find("parameters")
    root = etree.Element("resource-agent", name=plugin.name)
    for tag, text in (("shortdesc", shortdesc), ("longdesc", longdesc)):
        etree.SubElement(root, tag, lang="en").text = text.strip() or (found.findtext(tag) or "").strip()
    if parameters is None:
        parameters = etree.Element("parameters")
    if parameters.find("parameter[@required]") is None:
        _guess_required(parameters, set(names.split()))
    parameters.append(_plug())
    root.append(parameters)
    actions = etree.SubElement(root, "actions")
    for name in (*DIRECT, "metadata"):
        etree.SubElement(actions, "action", name=name)
    return etree.tostring(root, encoding="unicode")


_OPTIONAL: Final = re.compile(r"\boptional\b|\bdefaults?\b|if (?:it is )?not (?:specified|given|set)", re.IGNORECASE)
"""Words with which a description marks an optional parameter."""


def _guess_required(parameters: etree._Element, names: set[str]) -> None:
    """Mark the parameters that a device requires, because old descriptions do not mark them.

    A parameter counts as required if it is unique, has no default, and appears in `getconfignames`. That list alone
    does not suffice, because it also has options (`crashdump` of external/sbd). Parameters that the description calls
    optional are not required (`sbd_device`).
    """
    for parameter in parameters.iterfind("parameter[@unique='1']"):
        content = parameter.find("content")
        described = [(parameter.findtext(tag) or "") for tag in ("longdesc", "shortdesc")]
        if _OPTIONAL.search(" ".join(" ".join(described).split())):
            continue
        if parameter.get("name") in names and (content is None or content.get("default") is None):
            parameter.set("required", "1")


def _plug() -> etree._Element:
    """Return the description of the parameter `plug`.

    The fencer uses it to pass the host's name as the device knows it (`pcmk_host_map`).
    """
    parameter = etree.Element("parameter", name="plug", required="0")
    etree.SubElement(parameter, "content", type="string")
    etree.SubElement(parameter, "shortdesc", lang="en").text = "Host to act on; the cluster sets it"
    return parameter


def _ask_for_description(plugin: Plugin) -> tuple[str, ...]:
    if plugin.external:
        return ("/bin/sh", "-c", _ASK_ALL, plugin.program)
    return (plugin.program, "-t", plugin.name, "-m")


def _sections(plugin: Plugin, output: str) -> tuple[str, str, str, str]:
    parts = output.split(_SECTION)
    if len(parts) != 4:
        raise UnusablePluginError(f"{plugin.name} does not describe itself")
    return parts[0], parts[1], parts[2], parts[3]


def _files(folder: Path) -> list[Path]:
    try:
        return [path for path in folder.iterdir() if presence.is_file(path) and not path.name.startswith(".")]
    except OSError:
        return []
