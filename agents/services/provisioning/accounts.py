"""Describes and creates local users and groups.

A new account gets the number that it has on the first machine. If that is taken here, it gets a free one: the mirror,
a volume and the copy of a file all go by names. An account that exists keeps its number, its home and its password.
"""

import grp
import os
import pwd
from collections.abc import Collection, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from agents.runner.host import run
from agents.services.provisioning.files import name_of_group
from agents.services.provisioning.manifest import Account, Group
from agents.services.units.rights import FIRST_PERSON, account_of

_ACCOUNT_FIELDS: Final = 7


def describe(
    running: Collection[str], owners: Collection[str], groups: Collection[str]
) -> tuple[tuple[Account, ...], tuple[Group, ...]]:
    """Return the local accounts among the users of the processes and the owners of the files, and their groups.

    An owner is only a member of those `groups` that the service has. His other rights concern the first machine.
    """
    members = {row[0]: row[3].split(",") for row in _rows("/etc/group") if len(row) > 3}
    hashes = {row[0]: row[1] for row in _rows("/etc/shadow") if row[1:]}
    found, named = [], {*groups}
    for name, _, number, group, comment, home, shell in (r for r in _rows("/etc/passwd") if len(r) == _ACCOUNT_FIELDS):
        if name in (*running, *owners) and number != "0":
            own = tuple(each for each in members if name in members[each] and (name in running or each in groups))
            first = name_of_group(int(group))
            found.append(Account(name, int(number), first, home, shell, comment, own, hashes.get(name, "")))
            named |= {first, *own}
    return tuple(found), tuple(Group(each, grp.getgrnam(each).gr_gid) for each in sorted(named & members.keys()))


def lacking(accounts: Sequence[Account], groups: Sequence[Group]) -> list[Account | Group]:
    return [*(each for each in groups if not _has_group(each.name)), *(a for a in accounts if not account_of(a.name))]


def is_taken(wanted: Account | Group) -> bool:
    with suppress(KeyError):
        return bool(pwd.getpwuid(wanted.number) if isinstance(wanted, Account) else grp.getgrgid(wanted.number))
    return False


def lacks_groups(account: Account) -> list[str]:
    if (present := account_of(account.name)) is None:
        return []
    own = set(map(name_of_group, os.getgrouplist(present.pw_name, present.pw_gid)))
    return [each for each in account.groups if each not in own]


def create(accounts: Sequence[Account], groups: Sequence[Group]) -> None:
    """Those with a free number come first, so that no other one takes it."""
    missing = lacking(accounts, groups)
    for each in sorted(missing, key=lambda each: (isinstance(each, Account), is_taken(each))):
        kind = ["--system"] * (each.number < FIRST_PERSON)
        if isinstance(each, Group):
            run("groupadd", *kind, *(() if is_taken(each) else ("--gid", each.number)), "--", each.name)
            continue
        number = () if is_taken(each) else ("--uid", each.number)
        traits = ("--gid", each.group, "--home-dir", each.home, "--shell", each.shell, "--comment", each.comment)
        run("useradd", *kind, *number, *traits, "--no-create-home", "--", each.name)
        if each.password.startswith("$"):
            run("chpasswd", "--encrypted", text=f"{each.name}:{each.password}\n")
    for account in accounts:
        if more := lacks_groups(account):
            run("usermod", "--append", "--groups", ",".join(more), "--", account.name)


def _has_group(name: str) -> bool:
    with suppress(KeyError):
        return bool(grp.getgrnam(name))
    return False


def _rows(file: str) -> Iterator[list[str]]:
    """Read the file itself. An account of a directory server must not become a local one."""
    with suppress(OSError):
        yield from (each.split(":") for each in Path(file).read_text("utf-8", "replace").splitlines())
