"""Create HTML from templates. All text is escaped."""

import re
import secrets
import time
from functools import partial
from pathlib import Path
from typing import Any, Final

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markupsafe import Markup, escape

from crm.admin.verbs.replicas.replication import size_text
from crm.api.client import MAX_REASON
from crm.console.advice import advice, offer_of
from crm.health.status.headline import Health
from crm.health.status.last_served import last_served

FOLDER: Final = Path(__file__).parent / "templates"
STATIC: Final = Path(__file__).parent / "static"
SYMBOLS: Final = {
    Health.GOOD: "check",
    Health.BUSY: "busy",
    Health.WARNING: "warning",
    Health.UNKNOWN: "warning",
    Health.DOWN: "cross",
    Health.OFF: "off",
}


_STATES: Final = {
    "standby": "standby: not used",
    "maintenance": "maintenance: left alone",
    "pending": "joining the cluster",
    "UNCLEAN": "lost",
}
"""Descriptions of node states that newcomers may misunderstand.

For example, a standby server is usually ready to take over.
"""
_DOING: Final = {
    "start": "starting",
    "stop": "stopping",
    "promote": "promoting",
    "demote": "demoting",
    "monitor": "checking",
    "migrate_to": "moving",
    "migrate_from": "moving",
    "reload": "changing",
    "notify": "informing",
}
_TYPED: Final = re.compile(r"(?<=type there: )(crm [^()`]+)(?=\))")
_ACTION: Final = re.compile(rf"([^\s,]+?)_({'|'.join(_DOING)})_\d+( on [^\s,]+)?")
_FENCING: Final = re.compile(r"stonith-(\S+)-\w+ on ")


class Html:
    """The templates of this folder. All text is escaped, unless a template has created it."""

    def __init__(self) -> None:
        self._environment = Environment(
            loader=FileSystemLoader(FOLDER),
            autoescape=True,
            trim_blocks=True,
            lstrip_blocks=True,
            undefined=StrictUndefined,
            auto_reload=False,
        )
        self._environment.filters.update(
            clock=clock, date=date, code=code, doing=doing, span=span, state=state, size=size_text, typed=typed
        )
        self._environment.globals.update(
            Health=Health,
            symbols=SYMBOLS,
            advice=advice,
            offer_of=offer_of,
            last_served=partial(last_served, when=clock),
            MAX_REASON=MAX_REASON,
            random_id=secrets.token_hex,
        )
        # Browsers keep scripts and styles. After an update, these need new addresses.
        self._environment.globals["edition"] = int(max(each.stat().st_mtime for each in STATIC.iterdir()))

    def render(self, name: str, /, **values: Any) -> Markup:
        """Return the HTML of a template with these values."""
        return Markup(self._environment.get_template(name).render(**values))

    def parts(self, name: str) -> Any:
        """Return a template whose macros are called like functions."""
        return self._environment.get_template(name).module


def clock(seconds: float, now: float | None = None) -> str:
    """Return a time as text. The date is left out for today. The time zone is that of this node."""
    if not seconds:
        return ""
    now = time.time() if now is None else now
    moment = time.localtime(seconds)
    today = time.localtime(now)
    same = (moment.tm_year, moment.tm_yday) == (today.tm_year, today.tm_yday)
    return time.strftime("%H:%M" if same else "%Y-%m-%d %H:%M", moment)


def date(seconds: float, form: str = "%A, %Y-%m-%d") -> str:
    """Return a day, or other parts of a time, in this node's time zone."""
    return time.strftime(form, time.localtime(seconds))


def code(text: str) -> Markup:
    """Return a sentence with its commands marked as code. Commands are between backticks, or follow "type there"."""
    pieces = _TYPED.sub(r"`\1`", text).split("`")
    if len(pieces) % 2 == 0:  # a backtick without a partner is text
        return escape(text)
    marked = (
        Markup("<code>{}</code>").format(each) if place % 2 else escape(each) for place, each in enumerate(pieces)
    )
    return Markup("").join(marked)


def typed(text: str) -> Markup:
    """Return a sentence like `code`. The command after a colon and two blanks is code, too."""
    words, _, command = text.partition(":  ")
    return code(words) + Markup(": <code>{}</code>").format(command) if command else code(text)


def state(word: str) -> str:
    """Return the state of a node in words that need no knowledge of clusters."""
    return _STATES.get(word, word)


def doing(activity: str) -> str:
    """Return the cluster's present work in words: `transition 4: web_start_0 on n2` becomes "starting web on n2"."""
    found = [f"{_DOING[task]} {what}{where}" for what, task, where in _ACTION.findall(activity)]
    found += [f"trying to switch {node} off" for node in _FENCING.findall(activity)]
    return ", ".join(found) or ("working" if activity.startswith("transition") else activity)


def span(milliseconds: float) -> str:
    """Return a duration: "320 ms", "4.2 s", "3 min", "2 h", "5 days"."""
    seconds = milliseconds / 1000
    if seconds < 1:
        return f"{milliseconds:.0f} ms"
    if seconds < 60:
        return f"{seconds:.3g} s"
    for size, unit in ((86400, "day"), (3600, "h"), (60, "min")):
        if seconds >= size:
            count = round(seconds / size)
            return f"{count} {unit}{'s' if unit == 'day' and count > 1 else ''}"
    return ""
