"""Find the commands in advice from `crm status` and `crm why`, so that pages can offer them as buttons.

Theory of operation. The shell names a command at the end of a hint, in parentheses or between backticks. The console
offers the same command as a button. If a value is missing, it adds a field. If a page has the answer, it offers a link.
A command that the console cannot run is shown with the remark that it is typed on a node.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final
from urllib.parse import quote

from crm.console.commands import Command, understood

_COMMAND: Final = re.compile(
    r"`(?P<quoted>crm [^`]+)`"
    r"|\((?P<inside>crm [^()]+)\)"
    r"|\((?:Debian: )?(?P<program>(?:apt|dnf|zypper) [^()]+)\)"
    r"|(?<=: )(?P<last> ?crm [^;()]+?)(?=\.?(?:;|$))"
    r"|(?<=:  )(?P<typed>\S.*?)(?=[;,] then:|$)"
)
"""Pattern for the commands in a sentence. After a colon and two spaces, the command may be of any program."""
_ON_THAT_NODE: Final = re.compile(r"\btype on [^:]+:\s*$")
"""Pattern for the text before a command whose answer depends on the machine. No page can stand for it."""
_LEFT_OVER: Final = re.compile(r"[\s:]*[;,] then:\s*$")
"""Pattern for the text that remains between two commands after both were removed."""


@dataclass(frozen=True, slots=True)
class Offer:
    """A command in a piece of advice.

    `text`: the command as people type it. `command`: what the console runs for its button, or None if it cannot run it.
    `address`: the console's page that shows the same information, or "".
    """

    text: str
    command: Command | None = None
    address: str = ""
    label: str = "Why?"


@dataclass(frozen=True, slots=True)
class Advice:
    """A piece of advice without its commands, and the commands (`offers`)."""

    text: str
    offers: tuple[Offer, ...] = ()

    @property
    def where(self) -> str:
        """Where to type the commands. Empty if the text ends with that."""
        if re.search(r"\b(?:type|stop it) on [^:]+$|\bon any node$", self.text):
            return ""
        return "there" if self.text.startswith("On ") else "on a node of the cluster"


def advice(text: str) -> Advice:
    """Separate the commands from a sentence. A command between backticks also stays in the sentence."""
    offers = []
    for found in _COMMAND.finditer(text):
        offer = offer_of(str(next(filter(None, found.groups()))).strip())
        if _ON_THAT_NODE.search(text, 0, found.start()):
            offer = Offer(offer.text)
        if not found["quoted"] or offer.command or offer.address:
            offers.append(offer)
    shorter = _COMMAND.sub(lambda found: found[0] if found["quoted"] else "", text) if offers else text
    if len(offers) > 1:
        shorter = _LEFT_OVER.sub("", shorter)
    return Advice(re.sub(r"\s+(?=[.;]|$)|:\s*\.?$", "", shorter), tuple(dict.fromkeys(offers)))


def offer_of(text: str) -> Offer:
    """Return how the console offers a command: with a link, with a button, or only as text."""
    words = text.split()
    if words[:2] == ["crm", "why"] and len(words) == 3:
        return Offer(text, address=f"/resource/{quote(words[2], safe='')}")
    if text.startswith(("crm configure primitive NAME stonith:", "crm script show ipmi")):
        return Offer(text, address="/configuration/fencing", label="Set up fencing")
    return Offer(text, understood(text))
