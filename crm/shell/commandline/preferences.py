"""Apply preferences of crmsh: `-o NAME=VALUE` and `-D`.

They hold for one run. Other preferences are environment variables (EDITOR, NO_COLOR).
"""

from collections.abc import Iterable
from typing import Final
lazy import os

from crm.shell.session import ShellError
lazy from crm.shell.shell import Shell

DISPLAYS: Final = ("plain", "color", "color-always", "uppercase")
WITHOUT_EFFECT: Final = frozenset(
    {
        "user", "skill-level", "pager", "colorscheme", "sort-elements", "check-frequency", "check-mode", "add-quotes",
        "manage-children", "debug", "dotty", "dot", "ignore-missing-metadata", "report-tool-options", "lock-timeout",
    }
)  # fmt: skip
"""Preferences of crmsh that have no effect here. They are accepted, so that scripts which set them still work."""
_TRUE: Final = ("yes", "true", "on", "1")


def apply(shell: Shell, given: Iterable[str], display: str) -> None:
    """Apply the given preferences to the shell. Raise ShellError for an unknown one."""
    for each in given:
        name, equals, value = each.partition("=")
        key = name.removeprefix("core.").replace("_", "-")
        if not equals:
            raise ShellError(f"{each!r} is not NAME=VALUE")
        if key == "wait":
            shell.wait = value.lower() in _TRUE
        elif key == "force":
            shell.force = value.lower() in _TRUE
        elif key in ("output", "display"):
            display = display or value
        elif key == "editor":
            os.environ["VISUAL"] = value
        elif key not in WITHOUT_EFFECT and "." not in key:
            known = ", ".join(("wait", "force", "output", "editor"))
            raise ShellError(f"there is no preference {name!r}; expected one of {known}")
    wrong = [word for word in display.split(",") if word and word not in DISPLAYS]
    if wrong:
        raise ShellError(f"{wrong[0]!r} is no way to show a configuration; expected {', '.join(DISPLAYS)}")
    shell.display = display
