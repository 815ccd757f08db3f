"""Finds out to which cluster manager a configuration file belongs, by its name or else by its content."""

import glob
import os
import re
from collections.abc import Callable, Sequence
from dataclasses import replace
from enum import StrEnum
from pathlib import Path

from crm.workflows.migration.importing import texts
from crm.workflows.migration.importing.cman import of_cluster_conf
from crm.workflows.migration.importing.corosync import of_corosync_conf
from crm.workflows.migration.importing.heartbeat import of_heartbeat
from crm.workflows.migration.importing.keepalived import of_keepalived_conf
from crm.workflows.migration.importing.result import ImportResult, Note, NotUnderstoodError, Place, Source


class Kind(StrEnum):
    HA_CF = "Heartbeat's ha.cf"
    HARESOURCES = "Heartbeat's haresources"
    AUTHKEYS = "Heartbeat's authkeys"
    COROSYNC = "corosync.conf"
    CMAN = "cluster.conf"
    KEEPALIVED = "keepalived.conf"


NAMES = {
    "ha.cf": Kind.HA_CF,
    "haresources": Kind.HARESOURCES,
    "authkeys": Kind.AUTHKEYS,
    "keepalived.conf": Kind.KEEPALIVED,
    "corosync.conf": Kind.COROSYNC,
}
CONTENTS = (
    (Kind.CMAN, r"<cluster[\s>]"),
    (Kind.COROSYNC, r"^\s*totem\s*\{"),
    (Kind.KEEPALIVED, r"^\s*(@\S+\s+)?(vrrp_instance|vrrp_sync_group|virtual_server|global_defs)\b"),
    (Kind.AUTHKEYS, r"^\s*auth\s+\d+\s*$"),
    (Kind.HA_CF, r"^\s*(node|keepalive|deadtime|auto_failback|bcast|ucast|mcast|ping)\s+\S"),
    (Kind.HARESOURCES, r"^\s*[\w.-]+\s+\S*(::|\d+\.\d+\.\d+\.\d+)"),
)
OTHERS = (
    (r"<cib\b", "a CIB is loaded with  crm configure load xml replace FILE"),
    (
        r"^[^#\n]*\b(primitive|rsc_template)\s+\S+\s+\S",
        "a configuration of crmsh is loaded with  crm configure load update FILE",
    ),
    (
        r"^\s*(\S*[#$]\s+)?(sudo\s+)?pcs\s+[a-z]",
        "pcs drives a Vigil node as it is (crm help reference/tools): run the commands there",
    ),
    (r'^\s*(include\s+"\w*types\.cf"|system\s+\S+\s*\()', "the main.cf of Veritas Cluster Server is not read"),
)
"""Other files that people try to import, with advice. They have lines that look like Heartbeat's."""
TEMPLATE = re.compile(r"\{\{.{0,200}?\}\}|\{%.{0,200}?%\}|<%.{0,200}?%>")
"""Placeholder of Jinja, Mustache or ERB, the template languages of Ansible, Salt, Puppet and Chef.

The limit keeps the search fast in a line with many opening marks.
"""
ONE_BY_ONE: dict[Kind, Callable[[Source], ImportResult]] = {
    Kind.COROSYNC: of_corosync_conf,
    Kind.CMAN: of_cluster_conf,
}


def kind_of(source: Source) -> Kind:
    """Return the cluster manager to which a file belongs. Raise NotUnderstoodError if it belongs to none of them."""
    named = NAMES.get(Path(source.name).name)
    if named is not None:
        return named
    hint = next((f"; {hint}" for pattern, hint in OTHERS if re.search(pattern, source.text, re.MULTILINE)), "")
    for kind, pattern in () if hint else CONTENTS:
        if re.search(pattern, source.text, re.MULTILINE):
            return kind
    raise NotUnderstoodError(f"{source.name} is none of {', '.join(Kind)}{hint}")


def read(paths: Sequence[Path]) -> list[ImportResult]:
    """Read the files. Name the placeholders of a template, whose values are in no file."""
    sources = [texts.read(path) for path in paths]
    notes = tuple(note for source in sources if (note := _template(source)))
    try:
        found = _read(sources)
    except NotUnderstoodError as error:
        raise NotUnderstoodError("\n".join(map(str, (error, *notes)))) from None
    return [replace(found[0], notes=(*notes, *found[0].notes)), *found[1:]] if notes else found


def _template(source: Source) -> Note | None:
    """Return a note about the first placeholder of a template; None for any other file."""
    match = TEMPLATE.search(source.text)
    if match is None:
        return None
    place = source.at(source.text.count("\n", 0, match.start()) + 1)
    return Note(place, f"{match[0]} is a placeholder of a template; import the file that your tool makes of it")


def _version(source: Source) -> int:
    """Return the `config_version` of a cluster.conf; 0 if it has none."""
    match = re.search(r"config_version\s*=\s*[\"'](\d+)", source.text)
    return int(match[1]) if match else 0


def _read(given: Sequence[Source]) -> list[ImportResult]:
    """Return what the files contain.

    All files of Heartbeat belong together, and so do those of keepalived, which has one for each node.
    """
    of_kind: dict[Kind, list[Source]] = {}
    for source in given:
        sources = of_kind.setdefault(kind := kind_of(source), [])
        # Every node has a copy of its files. Only keepalived's differ between the nodes.
        if kind is Kind.KEEPALIVED or source.text not in [other.text for other in sources]:
            sources.append(source)
    copies = sorted(of_kind.get(Kind.CMAN, []), key=_version)
    if copies:
        of_kind[Kind.CMAN] = copies[-1:]  # CMAN gives the copy with the highest version to all nodes
    found = [ONE_BY_ONE[kind](source) for kind, sources in of_kind.items() if kind in ONE_BY_ONE for source in sources]
    older = [
        Note(Place(source.name), f"left out: {copies[-1].name} counts, with config_version {_version(copies[-1])}")
        for source in copies[:-1]
    ]
    if older:
        found[0] = replace(found[0], notes=(*older, *found[0].notes))
    heartbeat = [of_kind.get(kind, []) for kind in (Kind.HA_CF, Kind.HARESOURCES, Kind.AUTHKEYS)]
    if any(heartbeat):
        found.append(of_heartbeat(*heartbeat))
    if Kind.KEEPALIVED in of_kind:
        found.append(of_keepalived_conf(of_kind[Kind.KEEPALIVED], included))
    return found


def included(name: str, pattern: str) -> list[Source]:
    """Return the files that an `include` names, in the order of their names."""
    places = sorted(glob.glob(os.path.join(os.path.dirname(name), pattern)))  # noqa: PTH118, PTH120, PTH207 (the pattern may be absolute)
    return [texts.read(Path(place)) for place in places if not Path(place).is_dir()]
