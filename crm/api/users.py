"""Returns users and groups of this machine by name, for the access control lists."""

import contextlib
import grp
import os
import pwd


def user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return f"uid-{uid}"


def group_names(numbers: tuple[int, ...]) -> tuple[str, ...]:
    """Return the names of groups. Groups without a name are left out."""
    names = []
    for number in dict.fromkeys(numbers):
        with contextlib.suppress(KeyError):
            names.append(grp.getgrgid(number).gr_name)
    return tuple(names)


def groups_of(user: str) -> tuple[str, ...]:
    """Return the groups of a user; none when this machine does not know the user."""
    try:
        entry = pwd.getpwnam(user)
    except KeyError, ValueError:
        return ()
    return group_names(tuple(os.getgrouplist(user, entry.pw_gid)))
