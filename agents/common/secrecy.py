"""The one rule for what is secret. Every output that hides something asks this module.

Theory of operation. A value is secret as a whole if its name says so (`password`, `api_key`), or if the name is
`declared`: the agent marks it as private, or the administrator keeps its value outside the CIB. Any other value may
have credentials inside, as a URL, a connection string or a command line has. Only these parts are secret then. The
path of a webhook is such a part, because whoever knows it can post there.

`spans` finds credentials in any text by their surroundings. An agent may also print a secret without surroundings, so
`covered` takes the known values, too. Hiding is for display: decisions and comparisons use the real values.

This module has no I/O. `agents.runner.private_parameters` asks the agents, and `crm.admin.verbs.secrecy` applies the
rule to a CIB.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Final

HIDDEN: Final = "******"
STASHED: Final = "lrm://"
"""Value in the CIB of a parameter whose real value is in a file on each node."""
SHORTEST_SEARCHED: Final = 4
"""Minimum length of a value that is searched for in other texts. Shorter values are parts of too many words."""
SHORTEST_INSIDE_WORDS: Final = 8
"""Minimum length of a value that is also hidden inside a longer word. `admin` is not hidden in `cibadmin`."""

Span = tuple[int, int]

_NAME: Final = re.compile(
    r"pass(?:w|phrase|key|code)|(?:(?<!by)pass|pw)(?![a-z])|pwd|secret|token|credential|community"
    r"|(?:private|api|access|account|auth|encryption|shared|hexadecimal)[_-]?(?:key|kg)|(?<![a-z])psk(?![a-z])",
    re.IGNORECASE,
)
_ABOUT_A_SECRET: Final = re.compile(r"(?:script|file|path|dir|url|timeout|_ms)\Z", re.IGNORECASE)
_SWITCHES: Final = frozenset(("true", "false", "yes", "no"))
_ASSIGNMENT: Final = re.compile(
    r"""(?<![\w.-])(?:([\w.-]+)(?:=|[ \t]+=[ \t]*|\\?":[ ]?(?=\\?"))  # name=, name = , JSON
    |--([\w-]+)[ ]+(?![ -]))""",
    re.VERBOSE,
)
_VALUE: Final = re.compile(
    r""""((?:[^"\\]|\\.)*)"|'((?:[^'\\\n]|\\.)*)'|\\"([^\n]{0,500}?)\\"|\{([^{}\n]*)\}(?![^\s;"'])
    # Without quotes, it ends before the next setting, or before the quote that closes a surrounding text.
    |((?:(?![;&,][\w.-]+=|\\?["'](?:[\s,/>}\]]|\Z))\S)+)""",
    re.VERBOSE,
)
_CREDENTIALS: Final = tuple(
    (sign, re.compile(pattern))
    for sign, pattern in (
        ("@", r"""://[^\s/:"\[]{0,200}:(?!\d+[/?,])((?:(?!://)[^\s"]){1,500})@"""),
        ("@", r"https?://([^\s/:@]{16,500})@"),  # a token in place of the user
        ("@tcp(", r":([^\s:]{1,500})@tcp\("),  # MySQL's driver for Go
        ("jdbc:", r"jdbc:oracle:\w+:\w+/([^\s@]{1,500})@"),
        ("uthorization", r"uthorization: ?(?:Bearer|Basic|Token) ([\w.~+/=*-]+)"),
        ("curl", r"""curl\b[^\n]{0,200}? (?:-u|--user) ?["']?[^\s:]{1,200}:([^\s"'\\]+)"""),
        # The address of a chat's webhook is its only credential.
        ("hook", r"(?:hooks\.slack\.com/services|/api/webhooks|/webhookb2)/([\w/@*-]+)"),
    )
)
"""Credentials without a name. The first text is a quick test, because the logs of a report are long."""
_WEBHOOK_NAME: Final = re.compile(r"recipient|webhook", re.IGNORECASE)
_URL: Final = r"""(?i:https?)://[^\s/?"'<>]{1,500}[/?]([^\s"'<>\\]+)"""
_WEBHOOK: Final = re.compile(_URL)
_NAMED_WEBHOOK: Final = re.compile(
    rf"""(?:<recipient\s[^<>]{{0,500}}?(?<![\w-])value|(?i:recipient|webhook)[\w-]{{0,50}})=["']?{_URL}"""
)
_ALERT: Final = re.compile(r"^[ \t]*alert[ \t](?:[^\n\\]|\\.|\n[ \t])*", re.MULTILINE | re.DOTALL)
_RECIPIENT: Final = re.compile(rf"""\sto[\s\\{{]+(?:value=)?["']?{_URL}""")
"""A recipient in the statement `alert` of the configure language."""
_NVPAIR: Final = re.compile(r"""<nvpair(?:\s+[\w-]+=(?:"[^"<]*"|'[^'<]*'))+""")
_ATTRIBUTE: Final = re.compile(r"""\s([\w-]+)=(["'])(.*?)\2""", re.DOTALL)


def is_secret(name: str, value: str = "", declared: Collection[str] = ()) -> bool:
    """Return whether a parameter is secret as a whole."""
    if name in declared:
        return True
    if not _names_secret(name) or value.lower() in _SWITCHES:
        return False
    # `password_script=/usr/bin/vault` only says where the secret is. `password_script="echo word"` contains it.
    return not _ABOUT_A_SECRET.search(name) or " " in value


@lru_cache(maxsize=1024)
def _names_secret(name: str) -> bool:
    return _NAME.search(name) is not None


def shown(name: str, value: str, declared: Collection[str] = ()) -> str:
    """Return the value of a parameter as outputs show it."""
    if value in ("", STASHED):
        return value
    return HIDDEN if is_secret(name, value, declared) else replaced(value, lambda _: HIDDEN, name=name)


def values_in(parameters: Mapping[str, str], declared: Collection[str] = ()) -> set[str]:
    """Return the secrets among these parameters: whole values, and the credentials inside values."""
    whole = {value for name, value in parameters.items() if is_secret(name, value, declared)}
    inside = {value[begin:end] for name, value in parameters.items() for begin, end in spans(value, name=name)}
    return (whole | inside) - {"", STASHED, HIDDEN}


def spans(text: str, declared: Collection[str] = (), name: str = "") -> list[Span]:
    """Return the places of the credentials in a text, in order, without their quotes.

    `name` is the name of the parameter, if the text is its value.
    """
    found = [*_assigned(text, declared), *_in_nvpairs(text, declared), *_webhooks(text, name)]
    found += [match.span(1) for sign, pattern in _CREDENTIALS if sign in text for match in pattern.finditer(text)]
    merged: list[Span] = []
    for begin, end in sorted(found):
        if merged and begin <= merged[-1][1]:
            merged[-1] = merged[-1][0], max(end, merged[-1][1])
        elif text[begin:end] not in ("", STASHED):
            merged.append((begin, end))
    return merged


def _assigned(text: str, declared: Collection[str]) -> Iterator[Span]:
    done = 0
    for match in _ASSIGNMENT.finditer(text):
        name = match[1] or match[2]
        if match.start() < done or not (name in declared or _names_secret(name)):
            continue
        value = _VALUE.match(text, match.end())
        if value and value.lastindex and is_secret(name, value[value.lastindex], declared):
            done = value.end()
            yield value.span(value.lastindex)


def _in_nvpairs(text: str, declared: Collection[str]) -> Iterator[Span]:
    for pair in _NVPAIR.finditer(text):
        found = {each[1]: each for each in _ATTRIBUTE.finditer(text, *pair.span())}
        if not found.keys() >= {"name", "value"}:
            continue
        name, value, start = found["name"][3], found["value"][3], found["value"].start(3)
        if is_secret(name, value, declared):
            yield start, start + len(value)
        else:
            yield from ((start + begin, start + end) for begin, end in _webhooks(value, name))


def _webhooks(text: str, name: str) -> Iterator[Span]:
    if "://" not in text:
        return
    yield from (each.span(1) for each in (_WEBHOOK if _WEBHOOK_NAME.search(name) else _NAMED_WEBHOOK).finditer(text))
    for statement in _ALERT.finditer(text):
        yield from (each.span(1) for each in _RECIPIENT.finditer(text, *statement.span()))


def replaced(text: str, mask: Callable[[str], str], declared: Collection[str] = (), name: str = "") -> str:
    """Return a text in which `mask` has replaced each credential."""
    parts, done = [], 0
    for begin, end in spans(text, declared, name):
        parts += [text[done:begin], mask(text[begin:end])]
        done = end
    return "".join((*parts, text[done:]))


def without_values(text: str, values: Iterable[str], mask: str = HIDDEN) -> str:
    """Return a text without these secrets. If the text was cut in the middle of one, its beginning is hidden, too."""
    for value in sorted((each for each in values if len(each) >= SHORTEST_SEARCHED), key=len, reverse=True):
        if len(value) >= SHORTEST_INSIDE_WORDS:
            text = text.replace(value, mask)
        elif value in text:
            # An option may come directly before it, as in `mysql -pWORD`.
            text = re.sub(rf"(?:(?<![^\W_])|(?<=-\w)){re.escape(value)}(?![^\W_])", mask, text)
        for length in range(len(value) - 1, SHORTEST_SEARCHED - 1, -1) if text.endswith("…") else ():
            text = text.replace(f"{value[:length]}…", f"{mask}…")
    return text


def covered(text: str, values: Iterable[str] = (), declared: Collection[str] = (), mask: str = HIDDEN) -> str:
    """Return a message or a log without these secrets, and without any other credentials."""
    return replaced(without_values(text, values, mask), lambda _: mask, declared)
