"""Turn the steps of `crm status` and `crm why` into sentences with buttons.

Theory of operation. A `Step` has its command as a value. The console offers it as a button. If a value is missing, it
adds a field. If a page has the answer, it offers a link. A command that the console cannot run is shown with the node
on which it is typed.

A text of an agent or of a daemon has no such value. There, a pattern finds the commands.
"""

import re
from dataclasses import dataclass
from typing import Final
from urllib.parse import quote, urlencode

from crm.console.commands import Command, understood
from crm.health.remedy import Step, line_of

_ANYWHERE: Final = "on a node of the cluster"
_COMMAND: Final = re.compile(
    r"`(?P<quoted>crm [^`]+)`"
    r"|\((?P<inside>crm [^()]+)\)"
    r"|\((?:Debian: )?(?P<program>(?:apt|dnf|zypper) [^()]+)\)"
    r"|(?<=: )(?P<last> ?crm [^;()]+?)(?=\.?(?:;|$))"
    r"|(?<=:  )(?P<typed>\S.*?)(?=[;,] then:|$)"
)
"""Pattern for the commands in a sentence. After a colon and two spaces, the command may be of any program."""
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
    """A piece of advice without its commands, and the commands (`offers`).

    `where`: where to type them; empty if the text says that.
    """

    text: str
    offers: tuple[Offer, ...] = ()
    where: str = _ANYWHERE


def advice(text: str) -> Advice:
    """Separate the commands from a step, or from a text of an agent or of a daemon."""
    if not isinstance(text, Step):
        return _searched(text)
    if not text.command:
        return Advice(text.words)
    line = line_of(text.command)
    if not text.node:
        return Advice(text.words, (offer_of(line),))
    # The answer depends on the machine, so no button or page can stand for the command.
    said = text.words.lower().endswith((f"on {text.node.lower()}", "there"))
    said |= text.words.startswith(f"On {text.node},")
    return Advice(text.words, (Offer(line),), "" if said else f"on {text.node}")


def _searched(text: str) -> Advice:
    """Find the commands in a sentence. A command between backticks also stays in the sentence."""
    offers = []
    for found in _COMMAND.finditer(text):
        offer = offer_of(str(next(filter(None, found.groups()))).strip())
        if not found["quoted"] or offer.command or offer.address:
            offers.append(offer)
    shorter = _COMMAND.sub(lambda found: found[0] if found["quoted"] else "", text) if offers else text
    if len(offers) > 1:
        shorter = _LEFT_OVER.sub("", shorter)
    where = "there" if text.startswith("On ") else _ANYWHERE
    return Advice(re.sub(r"\s+(?=[.;]|$)|:\s*\.?$", "", shorter), tuple(dict.fromkeys(offers)), where)


def offer_of(text: str) -> Offer:
    """Return how the console offers a command: with a link, with a button, or only as text."""
    words = text.split()
    if words[:2] == ["crm", "why"] and len(words) == 3:
        return Offer(text, address=f"/resource/{quote(words[2], safe='')}")
    if words[:2] == ["crm", "drill"] and words[2:]:
        nodes = urlencode({"node": words[3:]}, doseq=True)
        return Offer(text, address=f"/drill/{quote(words[2], safe='')}?{nodes}", label="Run a drill …")
    if words[:3] == ["crm", "files", "list"] and words[3:]:
        return Offer(text, address=f"/files/{quote(words[3], safe='')}", label="Kept files")
    if text.startswith("crm fencing setup"):
        return Offer(text, address="/configuration/fencing/setup", label="Set up fencing")
    return Offer(text, understood(text))
