"""Draw the graph of a configuration as text, DOT or SVG.

A resource is in a layer below everything that it needs. Groups and clones are boxes around their members. Firm needs
have solid lines, others dashed ones.
"""

from __future__ import annotations

from collections.abc import Iterator
from html import escape
from typing import Any, Final

import networkx  # type: ignore[import-untyped]

from crm.editing.review.dependencies import ORDER, PLACE, TICKET, Dependencies, Need

_COLOURS: Final = {ORDER: "#1f6feb", PLACE: "#8250df", TICKET: "#bf8700", "group": "#57606a"}
BOX_WIDTH: Final = 150
BOX_HEIGHT: Final = 34
GAP_X: Final = 40
GAP_Y: Final = 70
MARGIN: Final = 20


def text(found: Dependencies) -> list[str]:
    """Return the graph as text: each resource, and below it what it needs."""
    lines: list[str] = []
    for layer in layers(found):
        for name in layer:
            element = found.resources.get(name)
            inside = [each for each in found.members(name) if each != name]
            kind = "" if element is None else f"{element.tag} "
            lines.append(f"{kind}{name}{' (' + ', '.join(inside) + ')' if inside else ''}")
            lines += [f"  {_sentence(need)}" for need in found.needs if need.second == name and need.kind != "group"]
            lines += [f"  never with {each.two} ({each.reason})" for each in found.apart if each.one == name]
    return lines


def _sentence(need: Need) -> str:
    verb = {ORDER: "starts after", PLACE: "runs where", TICKET: "needs"}[need.kind]
    tail = " runs" if need.kind == PLACE else ""
    return f"{verb} {need.first}{tail}{'' if need.firm else ', if possible'} ({need.reason})"


def layers(found: Dependencies) -> list[list[str]]:
    """Return the outermost resources and tickets in layers, each after what it needs.

    The resources of a loop share a layer.
    """
    graph: Any = networkx.DiGraph()
    outer = [name for name in found.resources if not found.holders(name)]
    graph.add_nodes_from(outer)
    for need in found.needs:
        first, second = _top(found, need.first), _top(found, need.second)
        if first != second:
            graph.add_edge(first, second)
    condensed = networkx.condensation(graph)
    together = condensed.nodes(data="members")
    return [
        sorted(name for number in generation for name in together[number])
        for generation in networkx.topological_generations(condensed)
    ]


def _top(found: Dependencies, name: str) -> str:
    return (found.holders(name) or [name])[-1]


def dot(found: Dependencies) -> str:
    """Return the graph for Graphviz."""
    lines = ["digraph configuration {", "  rankdir=TB; node [shape=box, fontname=sans]; compound=true;"]
    for name in (each for each in found.resources if not found.holders(each)):
        lines += [f"  {line}" for line in _dot_resource(found, name)]
    for need in found.needs:
        style = "solid" if need.firm else "dashed"
        first, second = _dot_id(_anchor(found, need.first)), _dot_id(_anchor(found, need.second))
        lines.append(
            f'  {first} -> {second} [label={_dot_id(need.reason)}, style={style}, color="{_COLOURS[need.kind]}"];'
        )
    for apart in found.apart:
        one, two = _dot_id(_anchor(found, apart.one)), _dot_id(_anchor(found, apart.two))
        lines.append(f"  {one} -> {two} [label={_dot_id(apart.reason)}, dir=none, style=dotted, color=red];")
    return "\n".join([*lines, "}"]) + "\n"


def _dot_id(name: str) -> str:
    return '"' + name.replace("\\", "\\\\").replace('"', '\\"') + '"'


def _anchor(found: Dependencies, name: str) -> str:
    """Return the node at which an edge ends.

    Graphviz has no edges to groups, so a group's first primitive stands for it.
    """
    element = found.resources.get(name)
    first = None if element is None else next(element.iter("primitive"), None)
    return name if first is None else first.get("id", name)


def _dot_resource(found: Dependencies, name: str) -> Iterator[str]:
    element = found.resources[name]
    if element.tag == "primitive":
        yield f"{_dot_id(name)};"
        return
    yield f"subgraph {_dot_id('cluster_' + name)} {{ label={_dot_id(f'{element.tag} {name}')};"
    for child in element.iterchildren("primitive", "group"):
        for line in _dot_resource(found, child.get("id", "")):
            yield f"  {line}"
    yield "}"


def svg(found: Dependencies) -> str:
    """Return the graph as an SVG picture for any browser."""
    places: dict[str, tuple[float, float]] = {}
    body: list[str] = []
    height = float(MARGIN)
    width = float(MARGIN)
    for layer in layers(found):
        left, tallest = float(MARGIN), float(BOX_HEIGHT)
        for name in layer:
            size = _box(found, name, left, height, places, body)
            left += size[0] + GAP_X
            tallest = max(tallest, size[1])
        width, height = max(width, left), height + tallest + GAP_Y
    arrows = [_arrow(need, places) for need in found.needs if need.first in places and need.second in places]
    head = (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height - GAP_Y + MARGIN}" '
        f'width="{width}" font-family="sans-serif" font-size="13">'
    )
    markers = "".join(
        f'<marker id="{kind}" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="8" markerHeight="8" orient="auto">'
        f'<path d="M0 0 8 4 0 8z" fill="{colour}"/></marker>'
        for kind, colour in _COLOURS.items()
    )
    return "\n".join([head, f"<defs>{markers}</defs>", *body, *arrows, "</svg>"]) + "\n"


def _box(
    found: Dependencies, name: str, left: float, top: float, places: dict[str, tuple[float, float]], body: list[str]
) -> tuple[float, float]:
    """Draw a resource with its members. Return its width and height."""
    element = found.resources.get(name)
    children = [] if element is None else [each.get("id", "") for each in element.iterchildren("primitive", "group")]
    if not children:
        places[name] = (left, top)
        body.append(_rectangle(name, left, top, BOX_WIDTH, BOX_HEIGHT, "#ffffff"))
        return BOX_WIDTH, BOX_HEIGHT
    place = len(body)
    below = top + 24.0
    inner = 0.0
    for child in children:
        size = _box(found, child, left + 10, below, places, body)
        inner, below = max(inner, size[0]), below + size[1] + 8
    size = (inner + 20, below - top + 4)
    places[name] = (left + 10, top)
    title = f"{'' if element is None else element.tag} {name}"
    body.insert(place, _rectangle(title, left, top, size[0], size[1], "#f6f8fa", label=16))
    return size


def _rectangle(name: str, left: float, top: float, width: float, height: float, fill: str, label: float = 0) -> str:
    at = top + (label or height / 2 + 5)
    return (
        f'<rect x="{left:g}" y="{top:g}" width="{width:g}" height="{height:g}" rx="5" fill="{fill}" stroke="#57606a"/>'
        f'<text x="{left + width / 2:g}" y="{at:g}" text-anchor="middle">{escape(name)}</text>'
    )


def _arrow(need: Need, places: dict[str, tuple[float, float]]) -> str:
    (x1, y1), (x2, y2) = places[need.first], places[need.second]
    middle = BOX_WIDTH / 2
    start, end = (y1 + BOX_HEIGHT, y2) if y2 > y1 else (y1, y2 + BOX_HEIGHT)
    dashes = "" if need.firm else ' stroke-dasharray="5 4"'
    return (
        f'<path d="M{x1 + middle:g} {start:g} L{x2 + middle:g} {end:g}" fill="none" '
        f'stroke="{_COLOURS[need.kind]}"{dashes} '
        f'marker-end="url(#{need.kind})"><title>{escape(_sentence(need) if need.kind != "group" else need.reason)}</title></path>'  # noqa: E501
    )
