"""Writes the result of an import as the two files of a cluster: vigil.toml and statements of the configure language."""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from crm import config as configuration
from crm.config.ports import link_port
from crm.workflows.migration.importing.result import (
    FoundNode,
    ImportResult,
    Input,
    Note,
    NotUnderstoodError,
    Place,
    is_address,
)


def joined(parts: Sequence[ImportResult]) -> ImportResult:
    """Combine several files into one cluster. Later settings replace earlier ones, and nodes are identified by name."""
    nodes: dict[str, FoundNode] = {}
    settings: dict[str, dict[str, Any]] = {}
    places: dict[str, Place] = {}
    changed: list[Note] = []
    notes: list[Note] = []
    for part in parts:
        told = {note.text for note in notes}  # a copy of another node's file needs no further note for the same thing
        notes += [note for note in part.notes if note.text not in told]
        for node in part.nodes:
            before = nodes.get(node.name, node)
            nodes[node.name] = replace(before, addresses=before.addresses or node.addresses)
        for section, values in part.settings.items():
            known = settings.setdefault(section, {})
            for key, value in values.items():
                if known.get(key, value) != value:
                    place = part.places.get(f"{section}.{key}") or part.places.get(section) or Place(part.name)
                    new, old = (json.dumps(each, ensure_ascii=False) for each in (value, known[key]))
                    changed.append(Note(place, f"{key} is {new} here and {old} in another file; {new} counts"))
            known.update(values)
        places |= part.places
    return ImportResult(
        name=next((part.name for part in parts if part.name), ""),
        nodes=tuple(nodes.values()),
        settings=settings,
        links=next((part.links for part in parts if part.links), ()),
        # Every node had a copy of its files, so repeated statements count once.
        statements=tuple(dict.fromkeys(statement for part in parts for statement in part.statements)),
        notes=tuple(dict.fromkeys((*changed, *notes))),
        places=places,
        change_over=next((part.change_over for part in parts if part.change_over), None),
    )


def with_addresses(found: ImportResult, given: Sequence[str]) -> ImportResult:
    """Add addresses from `given` (NAME=ADDRESS[,ADDRESS]). A node without an address is reached by its name."""
    known = {node.name: node for node in found.nodes}
    notes = list(found.notes)
    for text in given:
        name, equals, addresses = text.partition("=")
        if not equals or not name or not addresses:
            raise NotUnderstoodError(
                f"--node {text!r}: expected NAME=ADDRESS, or NAME=ADDRESS,ADDRESS for several links"
            )
        known[name] = replace(known.get(name, FoundNode(name)), addresses=tuple(addresses.split(",")))
    for name, node in known.items():
        if not node.addresses:
            known[name] = replace(node, addresses=(name,))
            if is_address(name):
                continue
            place = node.place or Place(name)
            notes.append(
                Note(
                    place,
                    f"no file has the address of {name}: it is reached by its name, "
                    f"unless you give --node {name}=ADDRESS",
                )
            )
    return _with_links(_without_two_node(replace(found, nodes=tuple(known.values()), notes=tuple(notes))))


def _without_two_node(found: ImportResult) -> ImportResult:
    """Remove two_node unless there are two nodes. The number is certain only after all files and options were read."""
    quorum = found.settings.get("quorum", {})
    if not quorum.get("two_node") or len(found.nodes) in (0, 2):
        return found
    place = found.places.get("quorum.two_node", Place("the files"))
    note = Note(place, f"two_node is left out: there are {len(found.nodes)} nodes")
    kept = {key: value for key, value in quorum.items() if key != "two_node"}
    return replace(found, settings={**found.settings, "quorum": kept}, notes=(*found.notes, note))


def _with_links(found: ImportResult) -> ImportResult:
    """Create a link for each address that every node has. Leave out further addresses, and report them."""
    width = min((len(node.addresses) for node in found.nodes), default=0)
    short = ", ".join(node.name for node in found.nodes if len(node.addresses) == width)
    cut = tuple(
        Note(
            node.place or Place(node.name),
            f"the address {', '.join(node.addresses[width:])} of {node.name}: left out, "
            f"since {short} has none on this link; give it:  --node NAME=ADDRESS,ADDRESS",
        )
        for node in found.nodes
        if len(node.addresses) > width
    )
    found = replace(
        found,
        nodes=tuple(replace(node, addresses=node.addresses[:width]) for node in found.nodes),
        notes=(*found.notes, *cut),
    )
    missing = tuple(
        Note(
            found.places.get(f"links.{number}", Place(found.name or "the files")),
            f"{_shown(link)}: left out, since no file has the nodes' addresses on this second network; "
            f"give both:  --node NAME=ADDRESS,ADDRESS",
        )
        for number, link in enumerate(found.links, start=1)
        if found.nodes and number > width and not cut
    )
    links = (*found.links[:width], *({"mode": "unicast"} for _ in range(width - len(found.links))))
    said = {note.place for note in found.notes if note.wants is Input.ADDRESSES}
    return replace(found, links=links, notes=(*found.notes, *(note for note in missing if note.place not in said)))


def _shown(link: Mapping[str, Any]) -> str:
    return " ".join(["the link", *(str(link[key]) for key in ("mode", "group", "interface") if key in link)])


def vigil_toml(found: ImportResult, name: str, this_node: str) -> configuration.Config:
    """Return the checked configuration. Raise NotUnderstoodError, with the lines of the files, for invalid values."""
    if not found.nodes:
        raise NotUnderstoodError("no file names the nodes; give --node NAME=ADDRESS for each")
    used = {node.id for node in found.nodes}
    free = (number for number in range(1, 256) if number not in used)
    lines = [*_table("[cluster]", {"name": name or found.name or "vigil", **found.settings.get("cluster", {})})]
    lines += _table("[node]", {"name": this_node or found.nodes[0].name})
    for node in found.nodes:
        values: dict[str, Any] = {"name": node.name, "id": node.id or next(free), "addresses": list(node.addresses)}
        lines += _table("[[nodes]]", values | ({"votes": node.votes} if node.votes != 1 else {}))
    for number, link in enumerate(found.links):
        lines += _table("[[links]]", {**link, "port": link_port(number)})
    for section, section_values in sorted(found.settings.items()):
        if section != "cluster":
            lines += _table(
                f"[{section}]", {key: value for key, value in section_values.items() if not _is_tables(value)}
            )
            for key, tables in section_values.items():
                for table in tables if _is_tables(tables) else ():
                    lines += _table(f"[[{section}.{key}]]", table)
    try:
        return configuration.loads("\n".join(lines) + "\n", "vigil.toml")
    except configuration.ConfigError as error:
        said = (_in_users_words(problem, found) for problem in error.problems)
        raise NotUnderstoodError("\n".join(dict.fromkeys(said))) from None


def _in_users_words(problem: configuration.Problem, found: ImportResult) -> str:
    """Return a problem of vigil.toml, with the line of the user's file that its value comes from."""
    place, key = None, problem.key
    if match := re.match(r"nodes\.(\d+)", key):
        node = found.nodes[int(match[1]) - 1]
        place, key = node.place or Place(f"--node {node.name}"), f"node {node.name}, {key.rpartition('.')[2]}"
    while place is None and key:
        place = found.places.get(key)
        key = key if place else key.rpartition(".")[0]
    return f"{place or 'the files'}: {key or problem.key}: {problem.message}"


def _is_tables(value: Any) -> bool:
    return isinstance(value, list) and bool(value) and isinstance(value[0], Mapping)


def _table(head: str, values: Mapping[str, Any]) -> list[str]:
    # Strings, numbers, booleans and lists of them have the same format in JSON and TOML.
    return [head, *(f"{key} = {json.dumps(value, ensure_ascii=False)}" for key, value in values.items()), ""]


def site_crm(found: ImportResult) -> str:
    """Return the statements, ready for `crm configure load update`."""
    return "".join(f"{statement}\n" for statement in found.statements)
