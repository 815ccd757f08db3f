"""Carries the owners of a file, also those in its ACL, to another node by their names, as rsync does."""

import grp
import pwd
import struct
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from agents.common.linux import xattrs
from agents.storage.mirror.tree import ACL_GROUP, ACL_USER, name_of

_RULE: Final = struct.Struct("<HHI")
"""Tag, permissions and number. Such rules follow four bytes with a version (linux/posix_acl_xattr.h)."""


class Rights(NamedTuple):
    """`attributes`: the extended ones, in hexadecimal."""

    uid: int
    gid: int
    mode: int
    attributes: Mapping[str, str]


def export(rights: Rights) -> list[Any]:
    """Return the rights with a name for each number in them."""
    ids = {(ACL_USER, rights.uid), (ACL_GROUP, rights.gid)}
    for name in filter(rights.attributes.__contains__, xattrs.ACLS):
        ids.update((tag, number) for tag, _, number in _RULE.iter_unpack(bytes.fromhex(rights.attributes[name])[4:]))
    return [*rights, [(tag, number, name_of(tag, number)) for tag, number in sorted(ids)]]


def adopt(exported: list[Any]) -> Rights:
    """Return the rights with this node's numbers. One whose name is unknown here stays as it is."""
    uid, gid, mode, given, names = exported
    own = {(tag, number): _number(tag, number, name) for tag, number, name in names}
    attributes = {name: value for name, value in given.items() if name != "security.selinux"}
    for name in filter(attributes.__contains__, xattrs.ACLS):
        acl = bytes.fromhex(attributes[name])
        rules = sorted((tag, own[tag, number], allowed) for tag, allowed, number in _RULE.iter_unpack(acl[4:]))
        attributes[name] = b"".join((acl[:4], *(_RULE.pack(tag, how, number) for tag, number, how in rules))).hex()
    return Rights(own[ACL_USER, uid], own[ACL_GROUP, gid], int(mode), attributes)


def _number(tag: int, number: int, name: str) -> int:
    with suppress(KeyError):
        if tag == ACL_USER:
            return pwd.getpwnam(name).pw_uid
        if tag == ACL_GROUP:
            return grp.getgrnam(name).gr_gid
    return number
