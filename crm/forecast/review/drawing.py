"""Draw the graph of a configuration as text, DOT or SVG.

A resource is in a layer below everything that it needs. Groups and clones are boxes around their members. Firm needs
have solid lines, others dashed ones. The SVG has all boxes in one column and the arrows beside it, so no arrow
crosses a name.
"""

from collections import Counter
from collections.abc import Iterator
from html import escape
from typing import Any, Final

import networkx  # type: ignore[import-untyped]

from crm.forecast.review.dependencies import GROUP, ORDER, PLACE, TICKET, Dependencies, Need

_COLOURS: Final = {ORDER: "#1f6feb", PLACE: "#bf8700", TICKET: "#8250df", "group": "#57606a", "apart": "#cf222e"}
_APART: Final = "apart"
_LEGEND: Final = {ORDER: "starts after", PLACE: "runs on the node of", TICKET: "needs", _APART: "never runs with"}
BOX_WIDTH: Final = 150
BOX_HEIGHT: Final = 34
LETTER_WIDTH: Final = 8
GAP: Final = 12
"""Distance in pixels between two boxes, and between two arrows."""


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


def svg(found: Dependencies, *, only_connected: bool = False) -> str:
    """Return the graph as an SVG picture with a legend. `only_connected`: leave out resources without an arrow."""
    needs = [each for each in found.needs if each.kind != GROUP]
    needs += [Need(each.two, each.one, _APART, each.reason) for each in found.apart]
    ends = Counter(name for each in needs for name in (each.first, each.second))
    connected = {_top(found, name) for name in ends}
    names = [name for layer in layers(found) for name in layer if name in connected or not only_connected]
    longest = max((len(_label(found, each)) for name in names for each in (name, *found.members(name))), default=0)
    picture = _Picture(found, ends, max(BOX_WIDTH, longest * LETTER_WIDTH + 4 * GAP))
    for name in names:
        picture.box(name, GAP)
    picture.arrows(needs)
    for kind, firm in sorted({(each.kind, each.firm) for each in needs}):
        picture.explain(Need("", "", kind, "", firm))
    markers = "".join(
        f'<marker id="arrow-{kind}" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="5" markerHeight="5" orient="auto">'
        f'<path d="M0 0 8 4 0 8z" fill="{_COLOURS[kind]}"/></marker>'
        for kind in (ORDER, PLACE, TICKET)
    )
    head = (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {picture.width} {picture.height}" role="img" '
        f'aria-label="Dependencies of the resources" width="{picture.width}" font-family="sans-serif" font-size="13">'
    )
    return "\n".join([head, f"<defs>{markers}</defs>", *picture.body, "</svg>"]) + "\n"


def _label(found: Dependencies, name: str) -> str:
    element = found.resources.get(name)
    return name if element is None or element.tag == "primitive" else f"{element.tag} {name}"


class _Picture:
    """An SVG that grows downwards. `ends`: how many arrows touch each box."""

    def __init__(self, found: Dependencies, ends: Counter[str], column: int) -> None:
        self.body: list[str] = []
        self.width, self.height = column + 2 * GAP, GAP
        self._found, self._ends, self._edge = found, ends, column + 2 * GAP
        self._ports: dict[str, list[tuple[int, int]]] = {}

    def box(self, name: str, left: int) -> None:
        """Draw a resource with its members."""
        top, place, right, count = self.height, len(self.body), self._edge - left, self._ends[name]
        own = max(BOX_HEIGHT, (count + 1) * GAP)
        self._ports[name] = [(right, top + own * (number + 1) // (count + 1)) for number in range(count)]
        self.height += own
        element = self._found.resources.get(name)
        children = [] if element is None else list(element.iterchildren("primitive", "group"))
        for child in children:
            self.box(child.get("id", ""), left + GAP)
        look = 'class="outer" fill="#f6f8fa"' if children else 'fill="#ffffff"'
        self.body.insert(
            place,
            f'<rect x="{left}" y="{top}" width="{right - left}" height="{self.height - top}" rx="6" {look} '
            f'stroke="#57606a"/><text x="{self._edge // 2}" y="{top + own // 2 + 5}" text-anchor="middle">'
            f"{escape(_label(self._found, name))}</text>",
        )
        self.height += GAP

    def arrows(self, needs: list[Need]) -> None:
        """Draw an arrow from each resource to what it needs. Each takes the innermost lane that is free."""
        drawn = [each for each in needs if each.first in self._ports and each.second in self._ports]
        drawn.sort(key=lambda each: abs(self._ports[each.first][0][1] - self._ports[each.second][0][1]))
        used: list[tuple[int, int, int]] = []
        for need in drawn:
            (x1, y1), (x2, y2) = self._ports[need.second].pop(0), self._ports[need.first].pop()
            top, bottom = sorted((y1, y2))
            taken = {lane for lane, begin, end in used if begin <= bottom and top <= end}
            lane = min(set(range(len(taken) + 1)) - taken)
            used.append((lane, top, bottom))
            x = self._edge + (lane + 1) * GAP
            self._line(need, f"M{x1} {y1}H{x}V{y2}H{x2}")
            self.width = max(self.width, x + GAP)

    def explain(self, need: Need) -> None:
        """Add a line to the legend."""
        words, left = _LEGEND[need.kind] + ("" if need.firm else ", if possible"), 5 * GAP
        self._line(need, f"M{GAP} {self.height + GAP}H{left - GAP}")
        self.body.append(f'<text x="{left}" y="{self.height + GAP + 4}">{words}</text>')
        self.width, self.height = max(self.width, left + len(words) * LETTER_WIDTH), self.height + 2 * GAP

    def _line(self, need: Need, path: str) -> None:
        look = "" if need.firm else ' stroke-dasharray="5 4"'
        look += "" if need.kind == _APART else f' marker-end="url(#arrow-{need.kind})"'
        title = need.reason and f"{need.second} {_LEGEND[need.kind]} {need.first} ({need.reason})"
        self.body.append(
            f'<path d="{path}" fill="none" stroke="{_COLOURS[need.kind]}" stroke-width="1.8"{look}>'
            f"<title>{escape(title)}</title></path>"
        )
