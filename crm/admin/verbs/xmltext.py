"""Read and write small XML texts for commands that must be quick.

Agents call these commands, so they do not load lxml or the CIB's own modules. The answers are a few elements of text,
which expat reads (`elements`). A change is one small element (`element`). The daemon checks it like any other.
"""

lazy import pyexpat
lazy from collections.abc import Iterable

from crm.admin.verbs.problems import bad_request


def elements(text: str | None, tag: str) -> list[dict[str, str]]:
    """Return the attributes of every element with this tag, in document order."""
    if text is None:
        return []
    found: list[dict[str, str]] = []

    def start(name: str, attributes: dict[str, str]) -> None:
        if name == tag:
            found.append(attributes)

    parser = pyexpat.ParserCreate()
    parser.StartElementHandler = start
    parser.Parse(text, True)
    return found


def element(tag: str, attributes: dict[str, str], *children: str) -> str:
    """Return an element as text. `children` are texts of elements."""
    head = "".join(f' {name}="{escape(value)}"' for name, value in attributes.items())
    return f"<{tag}{head}>{''.join(children)}</{tag}>" if children else f"<{tag}{head}/>"


def around(tag: str, attributes: dict[str, str], inside: Iterable[str]) -> str:
    """Return an element that contains other elements, each on its own lines."""
    children = [f"  {line}" for each in inside for line in each.rstrip("\n").split("\n")]
    if not children:
        return element(tag, attributes)
    return "\n".join((element(tag, attributes)[:-2] + ">", *children, f"</{tag}>"))


def escape(value: str, *, inside: bool = False) -> str:
    """Escape a text for an attribute. `inside`: for the text of an element, where newlines and quotes may stay."""
    if inside:
        return value.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    for plain, written in (
        ("&", "&amp;"),
        ("<", "&lt;"),
        (">", "&gt;"),
        ('"', "&quot;"),
        ("\n", "&#10;"),
        ("\t", "&#9;"),
    ):
        value = value.replace(plain, written)
    return value


def quoted(text: str) -> str:
    """Return a string as a literal for an XPath."""
    if "'" not in text:
        return f"'{text}'"
    if '"' in text:
        raise bad_request(f"{text!r} has both kinds of quotes, which no XPath can hold")
    return f'"{text}"'


def id_part(name: str) -> str:
    """Return a name in a form that can be part of an XML id."""
    return "".join(c if c.isalnum() or c in "-._" else "." for c in name)


def counted(value: str) -> str:
    """Return `value--` and `value-=N` in the form that the CIB accepts. Other values are unchanged."""
    if value == "value--":
        return "value+=-1"
    return f"value+=-{value[7:]}" if value.startswith("value-=") and value[7:].isdigit() else value
