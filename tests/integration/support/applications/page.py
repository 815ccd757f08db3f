"""Reads the manual's page about applications. The suite takes its commands and its promises from there."""

import re
from enum import StrEnum
from pathlib import Path

from crm.shell.lab.layout import SUBNET

PAGE = Path(__file__).resolve().parents[4] / "docs/recipes/applications.md"


class Loss(StrEnum):
    """What a crash can lose, in the words of the page's table."""

    NOTHING = "nothing"
    NEWEST = "the newest files"
    STORE = "the last seconds"


class When(StrEnum):
    """The comment above some commands."""

    EACH_NODE = "On each node"
    FIRST_NODE = "On alpha"
    WITH_VOLUME = "Or on alpha, with DRBD"


def commands(heading: str, when: When) -> str:
    """Return a script with the lab's names and addresses. It is empty if the section has no such commands."""
    section = PAGE.read_text("utf-8").split(f"\n## {heading}\n")[1].split("\n## ")[0]
    script = "".join(re.findall(rf"(?ms)^# {when}:\n(.*?)(?=^# |^```)", section))
    return script.replace("alpha", "n1").replace("beta", "n2").replace("10.0.0.", f"{SUBNET}.")


def losses() -> dict[tuple[str, str], Loss]:
    """Return what the mirror can lose, for each application and kind of data."""
    rows = re.findall(r"(?m)^\| \[(.+?)\]\(#.*? \| (.+?) \| .+? \| (.+?) \|", PAGE.read_text("utf-8"))
    return {(name, data): Loss(loss.strip("*")) for name, data, loss in rows}
