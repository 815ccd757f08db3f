"""Parses keepalived.conf into words and blocks, from the lines of `expand`.

    keyword word "quoted words" { ... }

The braces may touch the words before them, and a block may open on the next line. If a whole block is on one line, its
keywords show where the next entry begins: `real_server 10.0.0.1 80 { weight 1 TCP_CHECK { connect_timeout 3 } }`.

A block records whether a reader has used it (`is_read`). The import reports all others.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Final

from crm.workflows.migration.importing.expand import Expansion
from crm.workflows.migration.importing.result import Note, NotUnderstoodError, Place, Source
from crm.workflows.migration.importing.tables.keepalived import KEEPALIVED

MAX_DEPTH: Final = 16
PART: Final = re.compile(r'"((?:[^"\\]|\\.)*)"|\'([^\']*)\'|((?:\$\{[^{}]*\}|[^\s{}"\'\\]|\\.)+)')
ESCAPE: Final = re.compile(r"\\(.)")
CONTROLS: Final = {"n": "\n", "t": "\t", "r": "\r"}
LISTS: Final = frozenset(
    (
        *("virtual_ipaddress", "virtual_ipaddress_excluded", "unicast_peer", "notification_email", "group"),
        *("static_ipaddress", "static_routes", "static_rules", "virtual_routes", "virtual_rules"),
        *("track_script", "track_interface", "track_process", "track_file", "track_bfd", "virtual_server_group"),
        *("linkbeat_interfaces", "interface_up_down_delays"),
    )
)
"""Blocks whose lines begin with a value and not with a keyword."""
ONE_WORD: Final = frozenset(("group", "notification_email"))
ADDRESS: Final = re.compile(r"\d+\.\d[\d.]*(/|$|-)|[\w:]*::|(\w+:){7}|\S+@")
OFF: Final = frozenset(("no", "off", "false"))
OF_A_TRACK: Final = re.compile(r"weight|(no_?)?reverse|[+-]?\d+")


@dataclass(slots=True)
class Block:
    """An entry of keepalived.conf: the first word of its line, the other words, and the entries within its braces."""

    name: str
    words: tuple[str, ...]
    place: Place
    inside: list[Block] = field(default_factory=list)
    is_read: bool = False
    unknown: list[Block] = field(default_factory=list)
    """Entries that are not in `inside`, because only the running keepalived knows their values."""

    @property
    def text(self) -> str:
        """Words after the keyword."""
        return " ".join(self.words)

    @property
    def whole(self) -> str:
        """The line as it is in the file."""
        return f"{self.name} {self.text}".strip()

    def all(self, *names: str) -> Iterator[Block]:
        """Yield the entries with these keywords, and mark them as read."""
        for block in self.inside:
            if block.name in names:
                block.is_read = True
                yield block

    def one(self, *names: str) -> Block | None:
        """Return the last entry with one of these keywords, since a repeated setting replaces the earlier one."""
        return next(reversed(list(self.all(*names))), None)

    def value(self, *names: str, default: str = "") -> str:
        """Return the words after a keyword: `default` if the keyword is missing, "yes" if it has no words."""
        block = self.one(*names)
        return default if block is None else block.text or "yes"

    def first(self, *names: str) -> str:
        """Return the first word after a keyword.

        The following words may be a user's name, or a comment without its sign.
        """
        return (self.value(*names).split() or [""])[0]

    def is_on(self, name: str) -> bool:
        """Return whether a switch is there, and not turned off by its value."""
        return self.one(name) is not None and self.first(name).lower() not in OFF

    def place_of(self, *names: str) -> Place:
        """Return the line of the file that has a setting, or the block's own line if the setting is missing."""
        return next((block.place for block in reversed(self.inside) if block.name in names), self.place)

    def take(self) -> None:
        """Mark this block and all that is inside as read."""
        self.is_read = True
        for block in self.inside:
            block.take()


def parse(source: Source, expansion: Expansion) -> Block:
    """Return the tree of blocks. Raise NotUnderstoodError, with the line, for an error in the file."""
    root = Block("", (), Place(source.name), is_read=True)
    stack = [root]
    for place, text in expansion.lines(source):
        line: Block | None = None
        within = False  # whether a block was opened on this line
        for kind, word in _tokens(text, place):
            if kind == "open":
                opened = line or (stack[-1].inside[-1] if stack[-1].inside else None)
                if opened is None or len(stack) > MAX_DEPTH:
                    raise NotUnderstoodError(
                        f"{place}: "
                        + (
                            f"more than {MAX_DEPTH} blocks inside one another"
                            if opened
                            else f"'{{' without a keyword: {text}"
                        )
                    )
                stack.append(opened)
                line, within = None, True
            elif kind == "close":
                # keepalived continues after an unmatched brace, and so does the import.
                if len(stack) == 1:
                    expansion.notes.append(Note(place, "'}' closes no block, left out"))
                else:
                    stack.pop()
                line = None
            elif line is None or (within and _begins(word, line, stack[-1])):
                line = Block(word, (), place)
                stack[-1].inside.append(line)
            else:
                line.words = (*line.words, word)
    if len(stack) > 1:
        expansion.notes.append(
            Note(stack[-1].place, f"the block {stack[-1].whole} {{ is not closed; it is taken to end with the file")
        )
    return root


def _begins(word: str, line: Block, block: Block) -> bool:
    """Return whether a word begins the next entry of a block that is on one line."""
    if block.name.endswith("track_file") and block.words:
        return word in ("file", "weight", "init_file")
    if block.name in ("virtual_routes", "virtual_rules"):
        return False
    if block.name.startswith("track_"):
        return OF_A_TRACK.fullmatch(word) is None
    if line.words and line.words[-1] in ("brd", "peer", "via", "src"):
        return False
    if block.name in LISTS:
        return block.name in ONE_WORD or ADDRESS.match(word) is not None
    return KEEPALIVED.find(block.name, word) is not None and line.name != word


def _unescaped(text: str) -> str:
    """Return the text without its escapes: `\\"` is a quote, and `\\$` a dollar sign (keepalived.conf(5))."""
    return ESCAPE.sub(lambda found: CONTROLS.get(found[1], found[1]), text)


def _tokens(text: str, place: Place) -> Iterator[tuple[str, str]]:
    """Yield braces and words. Adjacent parts form one word."""
    at, word = 0, None
    while at < len(text):
        character = text[at]
        match = None if character.isspace() or character in "{}" else PART.match(text, at)
        if match is not None:
            quoted, literal, plain = match.groups()
            word = (word or "") + (literal if literal is not None else _unescaped(quoted or plain or ""))
            at = match.end()
            continue
        if not character.isspace() and character not in "{}":
            raise NotUnderstoodError(f"{place}: the quote in {text[at : at + 30]!r} does not end")
        if word is not None:
            yield "word", word
            word = None
        if character in "{}":
            yield ("open" if character == "{" else "close"), character
        at += 1
    if word is not None:
        yield "word", word
