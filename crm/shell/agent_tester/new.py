"""Implements `crm ra new`: writes a complete agent from a few answers, in shell or Python.

The new agent passes `crm ra lint` and `crm ra test` without changes. So its author starts from a working agent.
"""

import re
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path
from typing import Final
from xml.sax.saxutils import escape

TEMPLATES: Final = Path(__file__).resolve().parent / "templates"
NAME: Final = re.compile(r"[A-Za-z][A-Za-z0-9_]*")
PROVIDER: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]*")


class Language(StrEnum):
    SHELL = "shell"
    PYTHON = "python"


class CannotMake(ValueError):
    """Raised when no agent can be made from the author's answers.

    The message says which one is wrong, and what was expected.
    """


@dataclass(frozen=True, slots=True)
class Wishes:
    """Author's answers, from which the new agent is made. `program` is a path with arguments."""

    name: str
    provider: str = "own"
    language: Language = Language.SHELL
    program: str = "/bin/sleep 100000"
    promotable: bool = False
    about: str = ""
    python: str = ""
    """Interpreter whose libraries the agent uses; "" for Vigil's own."""


_ONCE: Final = '<action name="monitor" timeout="20s" interval="10s"/>'
_ROLES: Final = (
    '<action name="monitor" timeout="20s" interval="10s" role="Promoted"/>\n'
    '<action name="monitor" timeout="20s" interval="11s" role="Unpromoted"/>\n'
    '<action name="promote" timeout="20s"/>\n'
    '<action name="demote" timeout="20s"/>'
)
_SHELL: Final = {
    "ACTIONS": _ROLES,
    "CODES": " PROMOTED=8",
    "BEFORE_START": """    # It starts as a follower, because another instance may have been promoted since it ended.
    rm -f "$PIDFILE.promoted"
""",
    "SCORE": " score 10 &&",
    "MONITOR": """    # Each monitor renews the score, because the cluster forgets it when Vigil restarts.
    if [ -e "$PIDFILE.promoted" ]; then
        score 1000
        return $PROMOTED
    fi
    score 10
    return $OK
""",
    "BEFORE_STOP": """    rm -f "$PIDFILE.promoted"
    "${HA_SBIN_DIR:+$HA_SBIN_DIR/}crm_master" -l reboot -D
""",
    "ROLES": """
# The cluster promotes the instance with the highest score. Set it where you know how good this instance's data are.
score() {
    "${HA_SBIN_DIR:+$HA_SBIN_DIR/}crm_master" -l reboot -v "$1"
}

promote() {
    running || return $NOT_RUNNING
    # Make it the writable one here.
    : >"$PIDFILE.promoted"
    # From now on this instance has the newest data. The score keeps instances with older data from taking over.
    score 1000
}

demote() {
    running || return $NOT_RUNNING
    # Make it a follower here.
    rm -f "$PIDFILE.promoted"
    score 10
}
""",
    "CASES": """    promote) promote ;;
    demote) demote ;;
""",
    "USAGE": "|promote|demote",
}
_PYTHON: Final = {
    "BEFORE_START": """        # It starts as a follower, because another instance may have been promoted since it ended.
        self.file("promoted").unlink(missing_ok=True)
""",  # noqa: E501
    "SCORE": "        self.promotion_score(10)  # higher where the data are newer; each monitor renews it\n",
    "MONITOR": """        if Daemon(self).pid is None:
            return State.STOPPED
        return State.PROMOTED if self.file("promoted").exists() else State.RUNNING
""",
    "BEFORE_STOP": """        self.file("promoted").unlink(missing_ok=True)
        self.promotion_score(None)
""",
    "ROLES": """
    def promote(self) -> None:
        \"\"\"Make it the writable one here.\"\"\"
        self.file("promoted").touch()
        # From now on this instance has the newest data. The score keeps instances with older data from taking over.
        self.promotion_score(1000)

    def demote(self) -> None:
        \"\"\"Make it a follower here.\"\"\"
        self.file("promoted").unlink(missing_ok=True)
        self.promotion_score(10)
""",
}


def render(wishes: Wishes, file: str) -> str:
    """Return the text of the agent. Raise CannotMake if an answer is invalid."""
    _check(wishes)
    program, _, arguments = wishes.program.partition(" ")
    about = " ".join(wishes.about.split()).rstrip(".") or f"Runs {program}"
    parts = dict.fromkeys((*_SHELL, *_PYTHON), "")
    if wishes.language is Language.SHELL:
        parts |= {"ACTIONS": _ONCE, "MONITOR": "    return $OK\n"}
        parts |= _SHELL if wishes.promotable else {}
        about = escape(about)
    else:
        parts |= {"MONITOR": "        return Daemon(self).state()\n"}
        parts |= _PYTHON if wishes.promotable else {}
        about = about.replace("\\", "").replace('"', "'")
    text = (TEMPLATES / wishes.language).read_text(encoding="utf-8")
    values = {"NAME": wishes.name, "PROVIDER": wishes.provider, "FILE": file, "SHORT": about, **parts}
    values |= {"PROGRAM": program, "ARGUMENTS": arguments}
    values["PYTHON"] = f'"--python" "{wishes.python}" ' if wishes.python else ""
    return re.sub(r"@([A-Z_]+)@", lambda found: values[found.group(1)], text)


def make(wishes: Wishes, folder: Path) -> Path:
    """Write the agent to FOLDER/PROVIDER/NAME. Raise CannotMake if the file exists."""
    path = folder / wishes.provider / wishes.name
    text = render(wishes, str(path))
    if path.exists():
        raise CannotMake(f"{path} exists already")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text, encoding="utf-8")
    path.chmod(0o755)
    return path


def _check(wishes: Wishes) -> None:
    if not NAME.fullmatch(wishes.name):
        raise CannotMake(f"an agent's name has letters, digits and _, and begins with a letter; got {wishes.name!r}")
    if not PROVIDER.fullmatch(wishes.provider):
        raise CannotMake(f"a provider's name has letters, digits, '_', '-' and '.'; got {wishes.provider!r}")
    if wishes.python and wishes.language is not Language.PYTHON:
        raise CannotMake(f"--python needs the language python; got {wishes.language}")
    if wishes.python and not re.fullmatch(r"/[\w./+-]+", wishes.python):
        raise CannotMake(f"--python is the path of an interpreter, such as /usr/bin/python3; got {wishes.python!r}")
    if not wishes.program.startswith("/") or re.search(r"[\"'\\$`<>&\n@]", wishes.program):
        raise CannotMake(
            f"the program is a path and plain arguments, such as /usr/sbin/counterd -f; got {wishes.program!r}"
        )
