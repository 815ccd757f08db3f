"""Notices that access was withdrawn from a user of this machine.

Theory of operation. A login records the standing of its account: the set of the facts below that hold. The login ends
as soon as one of them is lost. A fixed requirement would not do: a user of SSH keys has a locked password from the
start, and logs in with a link. PAM's account check would not do either, because it ignores `passwd --lock`.

The look-ups may wait for a directory server, so call `standing` beside the event loop.
"""

import pwd
from pathlib import Path
from typing import Final

from crm.api.users import groups_of

EXISTS: Final = "e"
MEMBER: Final = "g"
PASSWORD: Final = "p"
SHADOW: Final = Path("/etc/shadow")
_DAY_S: Final = 86_400
_LOST: Final = {
    EXISTS: "does not exist on this node, or has expired",
    MEMBER: "is not in the cluster's group any more",
    PASSWORD: "is locked",
}


def standing(user: str, group: str, now_s: float) -> str:
    """Return a letter for each fact that holds for this account."""
    try:
        pwd.getpwnam(user)
    except KeyError, ValueError:
        return ""
    password, expires = _shadow_entry(user)
    if expires.isdecimal() and int(expires) * _DAY_S <= now_s:
        return ""
    return EXISTS + MEMBER * (group in groups_of(user)) + PASSWORD * (password[:1] not in ("", "!", "*"))


def withdrawn(user: str, then: str, now: str) -> str:
    """Return why a login with the standing `then` has ended; "" if it goes on."""
    lost = (text for fact, text in _LOST.items() if fact in then and fact not in now)
    return next((f"the account {user} {text}" for text in lost), "")


def _shadow_entry(user: str) -> tuple[str, str]:
    """Return the hash of the password and the day of the account's end (shadow(5)). Both are empty if unknown."""
    try:
        lines = SHADOW.read_text(encoding="utf-8", errors="replace").splitlines()
    except OSError:
        return "", ""
    entries = (line.split(":") for line in lines)
    return next(((each[1], each[7]) for each in entries if each[0] == user and len(each) > 7), ("", ""))
