"""Split a configuration text into statements and words, and record the place of each word.

A statement ends at the end of its line, unless the line ends in a backslash. White space separates words. Double quotes
keep white space in a word. Inside them, a backslash quotes a double quote or another backslash, and otherwise stands
for itself. Single quotes keep everything. Outside of quotes, a backslash quotes a character that is special in shells,
because guides write `\\$id=web` and `\\#uname`.
A line that begins with `#` between two statements is a comment. Inside a statement, `# ` begins a comment, but `#uname`
is a normal word. A comment may have a line of its own between the lines of a statement if these are indented.
After the keyword `xml`, everything up to the end of the statement is kept as it is.

Quotes may also enclose a whole `name=value`. Word processors and web pages replace quotes, blanks and minus signs.
These characters are read like the original ones.

People copy statements from pages that show prompts. The prompt before a statement, the `> ` before its further lines,
and the words `crm configure` are read as blanks, so that lines and columns stay right.

Quoted text may span several lines. A quote without an end is reported at its beginning, and reading continues with the
next line.
"""

import re
from dataclasses import dataclass, field
from typing import Final

XML: Final = "xml"
_BLANK: Final = " \t\r\u00a0\u2007\u202f\u3000\u200b\ufeff"
"""Blanks, with those of web pages and word processors, and invisible characters."""
_CURLY: Final = {
    **dict.fromkeys("\u201c\u201d\u201e\u201f", "\u201c\u201d\u201e\u201f"),
    **dict.fromkeys("\u2018\u2019\u201a\u201b", "\u2018\u2019\u201a\u201b"),
}
"""Opening quotes of word processors, and the characters that can close each."""
_DASHES: Final = "\u2010\u2011\u2012\u2013\u2212"
"""Characters that word processors put in the place of a minus sign."""
_SPECIAL: Final = frozenset(_BLANK + _DASHES + "".join(_CURLY) + "\"'\\")
_RUN: Final = re.compile(r"""[^\s"'\\=\u2018-\u201f\u200b\ufeff]+""")
"""Characters that have no special meaning."""
_FOR_SHELLS: Final = frozenset("$#()<>&;!|* ")
"""Characters that people quote with a backslash in a shell."""
_PAIR: Final = re.compile(r"\$?[\w.:#-]+=")
"""Beginning of a `name=value` that is quoted as a whole."""
_QUOTED_PATH: Final = re.compile(r"""(xpath:)(["'])(.+)\2""")
"""XPath with its quotes, in one word from the user's shell."""
_PROMPT: Final = (
    r"""(?:crm\([^()\n]*\)[\w/]*\*?[#>]|\[[^\]\n]*\][ \t]*[#$]|[\w.-]+(?:@[\w.-]+)?:[^\s#$>]*[ \t]?[#$>]"""
    r"""|root[ \t]?#|[$>])[ \t]+"""
)
"""Prompts of crmsh and of shells: `crm(live)configure#`, `[root@n1 ~]#`, `root@n1:~#`, `n1:~ #`, `root #`, `$`."""
_COMMAND: Final = (
    r"(?:sudo[ \t]+)?(?:/usr/sbin/)?crm(?:[ \t]+(?:-F|-w|--force|--wait))*[ "
    r"\t]+(?:configure|config|conf|cfg)[ \t]+(?=\w)"
)
_TYPED: Final = re.compile(f"(?:{_PROMPT})?(?:{_COMMAND})?")
"""Prompt and command before a statement that was copied from a terminal."""
PROMPT: Final = re.compile(_PROMPT)
_CONTINUATION: Final = re.compile(r"[ \t]*>[ \t]+")
"""Prompt of a continuation line."""
_LOST: Final = re.compile(
    r"""\\(?=[ \t]*\r?\n(?:
        (?:commit|quit|exit|bye|end|up|verify|show)[ \t]*(?:\r?\n|\Z)
        |(?:primitive|rsc_template|group|clone|ms|master|bundle|location|colocation|order|rsc_ticket|property|rsc_defaults|op_defaults|fencing_topology)
         [ \t]+[^\s=]+(?:=|[ \t:]|\r?\n))
    )""",
    re.VERBOSE,
)
"""Backslash that guides leave at the end of a statement by mistake.

The next line begins another statement in its first column.
"""
_SPECIAL_ATTRIBUTE: Final = re.compile(
    r"#(?:uname|id|kind|is_dc|cluster-name|site-name|role|ra-version|digests-\w+|node-unfenced|health[\w.-]*)(?=[\s=]|\Z)"
)
"""Attributes of nodes that the cluster sets. In a rule, they can begin a line."""
_COLOURS: Final = re.compile("\x1b\\[[0-9;]*[mK]")
"""Terminal codes for colours. Files with copied terminal output contain them."""
_FORBIDDEN: Final = re.compile(r"[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")
"""Characters that XML 1.0 does not allow (section 2.2)."""


@dataclass(frozen=True, slots=True)
class Word:
    """One word. `text` has no quotes.

    `equals` is the index of the first unquoted `=` in `text`, or -1. Lines and columns count from 1.
    """

    text: str
    line: int
    column: int
    equals: int = -1
    quoted: bool = False

    @property
    def name(self) -> str:
        """Part before the `=`."""
        return self.text[: self.equals]

    @property
    def value(self) -> str:
        """Part after the `=`."""
        return self.text[self.equals + 1 :]


@dataclass(frozen=True, slots=True)
class Problem:
    """Mistake in a configuration text, with its place and what was expected there.

    `statement` names the object, such as `primitive web`.
    """

    line: int
    column: int
    message: str
    statement: str = ""

    def __str__(self) -> str:
        where = f"line {self.line}, column {self.column}: "
        return f"{where}{self.statement + ': ' if self.statement else ''}{self.message}"


@dataclass(frozen=True, slots=True)
class Statement:
    """Words of one statement, with the keyword first.

    `raw` is the text after the keyword `xml`, else empty. `comments` are the lines above.
    """

    words: tuple[Word, ...]
    line: int
    raw: str = ""
    comments: tuple[str, ...] = ()

    @property
    def end(self) -> Word:
        """Empty word after the last one, for messages about something that is missing there."""
        last = self.words[-1]
        return Word("", last.line, last.column + len(last.text))

    @property
    def title(self) -> str:
        """Keyword and id, for messages."""
        if len(self.words) > 1 and not self.raw:
            return f"{self.words[0].text} {self.words[1].text.rstrip(':')}"
        return self.words[0].text


@dataclass(slots=True)
class _Reader:
    text: str
    position: int = 0
    line: int = 1
    line_start: int = 0
    problems: list[Problem] = field(default_factory=list)
    comments: list[str] = field(default_factory=list)

    @property
    def column(self) -> int:
        return self.position - self.line_start + 1

    @property
    def at_end(self) -> bool:
        return self.position >= len(self.text)

    def peek(self) -> str:
        return self.text[self.position] if self.position < len(self.text) else "\n"

    def advance(self) -> str:
        character = self.text[self.position]
        self.position += 1
        if character == "\n":
            self.line += 1
            self.line_start = self.position
        return character

    def continues(self) -> bool:
        """Return whether a backslash here continues the line. White space and a comment may follow it."""
        if self.peek() != "\\" or self.at_end:
            return False
        end = self.position + 1
        while end < len(self.text) and self.text[end] in _BLANK:
            end += 1
        return end >= len(self.text) or self.text[end] == "\n" or (end > self.position + 1 and self.at_comment(end))

    def skip_line(self) -> None:
        while not self.at_end and self.advance() != "\n":
            pass

    def at_comment(self, position: int | None = None) -> bool:
        """Return whether a comment begins here.

        After other words, the `#` must stand alone, because `#uname` is an attribute. At the beginning of a line, every
        `#` begins a comment, unless such an attribute follows.
        """
        start = self.position if position is None else position
        if self.text[start : start + 1] != "#":
            return False
        if self.text[start + 1 : start + 2] in ("", "\n", *_BLANK):
            return True
        return (
            not self.text[self.line_start : start].strip(_BLANK) and _SPECIAL_ATTRIBUTE.match(self.text, start) is None
        )

    def skip_comment(self) -> bool:
        """Skip the comment here, to the end of its line. Return whether the statement continues after it."""
        alone = not self.text[self.line_start : self.position].strip(_BLANK)
        start = self.position
        self.skip_line()
        if self.text[start : self.position].rstrip().endswith("\\"):
            return True
        return alone and not self.at_end and self.peek() in _BLANK


def is_comment_line(line: str) -> bool:
    """Return whether a line inside a statement is a comment."""
    text = line.lstrip(_BLANK)
    return text.startswith("#") and _SPECIAL_ATTRIBUTE.match(text) is None


def stands_for_itself(text: str) -> bool:
    """Return whether a text is one word without quotes: it has no blanks and no quotes, and begins no comment."""
    return text not in ("", "#") and not any(character.isspace() or character in _SPECIAL for character in text)


def without_lost_backslashes(text: str) -> str:
    """Return the text with a blank in the place of each backslash that precedes a new statement or a command."""
    return _LOST.sub(" ", text)


def goes_on_at_the_end(text: str) -> int:
    """Return the number of the last line if a backslash at its end shows that the rest is missing, else 0."""
    lines = text.rstrip().splitlines()
    return len(lines) if lines and lines[-1].endswith("\\") and not lines[-1].lstrip().startswith("#") else 0


def last_word(text: str) -> str:
    """Return the last word of a text that is not in a comment; "" if there is none."""
    for line in reversed(text.splitlines()):
        if statements := split(line)[0]:
            return statements[-1].words[-1].text
    return ""


def split(text: str) -> tuple[list[Statement], list[Problem]]:
    """Return all statements of a text, and its problems."""
    reader = _Reader(without_lost_backslashes(_COLOURS.sub("", text)))
    _refuse_characters(reader)
    statements: list[Statement] = []
    while not reader.at_end:
        statement = _statement(reader)
        if statement is not None:
            statements.append(statement)
    return statements, reader.problems


def _refuse_characters(reader: _Reader) -> None:
    """Report characters that XML cannot hold, and remove them from the text."""
    for number, line in enumerate(reader.text.split("\n"), start=1):
        for match in _FORBIDDEN.finditer(line):
            message = f"the character {match[0]!r} cannot be part of a configuration"
            reader.problems.append(Problem(number, match.start() + 1, message))
    reader.text = _FORBIDDEN.sub("", reader.text)


def _statement(reader: _Reader) -> Statement | None:
    words: list[Word] = []
    _skip_blanks(reader)
    if (typed := _TYPED.match(reader.text, reader.position)) is not None:
        reader.position = typed.end()
    while True:
        _skip_blanks(reader)
        if reader.at_end:
            break
        if reader.peek() == "\n":
            reader.advance()
            break
        if not words and reader.peek() == "#":
            start = reader.position
            reader.skip_line()
            reader.comments.append(reader.text[start : reader.position].strip())
            return None
        if reader.at_comment():
            if reader.skip_comment():
                continue
            break
        before = (reader.position, reader.line, reader.line_start)
        word = _word(reader)
        if word is None:
            reader.position, reader.line, reader.line_start = before
            reader.skip_line()
            return None
        words.append(word)
        if len(words) == 1 and word.text == XML and not word.quoted:
            return Statement((word,), word.line, _raw(reader), _take_comments(reader))
    if not words:
        # Comments above an empty line belong to the file, not to the next statement.
        reader.comments.clear()
        return None
    return Statement(tuple(words), words[0].line, comments=_take_comments(reader))


def _take_comments(reader: _Reader) -> tuple[str, ...]:
    found = tuple(reader.comments)
    reader.comments.clear()
    return found


def _skip_blanks(reader: _Reader) -> None:
    while not reader.at_end:
        if reader.peek() in _BLANK:
            reader.advance()
        elif reader.continues():
            reader.skip_line()
            if (prompt := _CONTINUATION.match(reader.text, reader.position)) is not None:
                reader.position = prompt.end()
        else:
            return


def _word(reader: _Reader) -> Word | None:
    line, column = reader.line, reader.column
    pieces: list[str] = []
    length = 0
    equals = -1
    quoted = False
    while not reader.at_end and reader.peek() not in _BLANK + "\n" and not reader.continues():
        character = reader.peek()
        piece: str | None
        if not pieces and character in _DASHES:
            reader.advance()
            piece = "-"
        elif character in _CURLY and (not pieces or pieces[-1] == "="):
            quoted = True
            piece = _quoted(reader, _CURLY[character])
            if piece is None:
                return None
        elif (run := _RUN.match(reader.text, reader.position)) is not None:
            piece = run[0]
            reader.position = run.end()
        elif character in "\"'":
            quoted = True
            piece = _quoted(reader)
            if piece is None:
                return None
        elif character == "\\" and reader.text[reader.position + 1 : reader.position + 2] in _FOR_SHELLS:
            reader.advance()
            piece = reader.advance()
        else:
            piece = reader.advance()
            if piece == "=" and equals < 0:
                equals = length
        pieces.append(piece)
        length += len(piece)
    text = "".join(pieces)
    if quoted and len(pieces) == 1 and (pair := _PAIR.match(text)):
        equals = pair.end() - 1
    return Word(text, line, column, equals, quoted)


def rejoined(words: list[str]) -> list[str]:
    """Join the words of a value that has quotes of a word processor.

    The user's shell does not know these quotes and splits at the blanks.
    """
    found: list[str] = []
    closing = ""
    for word in words:
        if closing:
            found[-1] += f" {word}"
        else:
            found.append(word)
            value = word.partition("=")[2] or word
            closing = _CURLY.get(value[:1], "") if len(value) > 1 and value[:1] else ""
        if closing and word[-1:] in closing:
            closing = ""
    return found if not closing else words


def given_word(text: str, column: int) -> Word:
    """Return the `Word` for an argument that the user's shell has already split and unquoted.

    Remove remaining quotes around a value without blanks, as in a text.
    """
    if text[:1] and text[0] in _DASHES:
        text = f"-{text[1:]}"
    name, equals, value = text.partition("=")
    curly = value if equals else text
    if len(curly) > 1 and curly[-1] in _CURLY.get(curly[0], ""):
        text = f"{name}{equals}{curly[1:-1]}"
    if (path := _QUOTED_PATH.fullmatch(text)) is not None:
        return Word(f"{path[1]}{path[3]}", 1, column, -1, quoted=True)
    spaced = any(character.isspace() for character in text)
    if not spaced and text[-1:] in ("'", '"'):
        name, equals, value = text.partition("=")
        quoted = value if equals else text
        if len(quoted) > 1 and quoted[0] == quoted[-1] and quoted[0] not in quoted[1:-1]:
            text = f"{name}={quoted[1:-1]}" if equals else quoted[1:-1]
    return Word(text, 1, column, text.find("="), quoted=spaced)


def _quoted(reader: _Reader, closing: str = "") -> str | None:
    """Return the quoted text at the reader's position. None if it has no end.

    `closing`: each of these characters ends the text. Default: the opening quote.
    """
    line, column = reader.line, reader.column
    quote = reader.advance()
    closing = closing or quote
    pieces: list[str] = []
    while not reader.at_end:
        character = reader.advance()
        if character in closing:
            return "".join(pieces)
        if character == "\\" and quote == '"' and not reader.at_end:
            following = reader.peek()
            if following == "\n":
                reader.advance()
                continue
            if following in '"\\':
                character = reader.advance()
        pieces.append(character)
    reader.problems.append(Problem(line, column, f"this {quote} is never closed; expected another {closing[-1]}"))
    return None


def _raw(reader: _Reader) -> str:
    """Return the rest of the statement. Backslashes at the ends of its lines are removed."""
    lines: list[str] = []
    while not reader.at_end:
        start = reader.position
        reader.skip_line()
        line = reader.text[start : reader.position].rstrip("\n")
        stripped = line.rstrip()
        if not stripped.endswith("\\"):
            lines.append(line)
            break
        lines.append(stripped[:-1].removesuffix(" "))
    return "\n".join(lines).strip()
