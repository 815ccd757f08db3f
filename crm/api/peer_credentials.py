"""Finds out which user is at the other end of a Unix socket, and which groups the user has."""

import asyncio
import grp
import os
import pwd
import socket
import struct
from dataclasses import replace

from crm.api.calls import Call, Peer
from crm.api.name_services import look_up_users
from crm.api.users import group_names, groups_of, user_name

_CREDENTIALS = struct.Struct("3i")
_GROUP = struct.Struct("I")
_SO_PEERGROUPS = 59  # of <asm-generic/socket.h>; the socket module does not name it
_MAX_GROUPS = 1024


def peer_of(writer: asyncio.StreamWriter) -> Peer:
    connection: socket.socket = writer.get_extra_info("socket")
    pid, uid, gid = _CREDENTIALS.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size))
    return Peer(pid, uid, gid, _groups(connection))


def _groups(connection: socket.socket) -> tuple[int, ...]:
    """Return the groups that the kernel reports; none if it cannot. The user database has them in that case."""
    try:
        data = connection.getsockopt(socket.SOL_SOCKET, _SO_PEERGROUPS, _MAX_GROUPS * _GROUP.size)
    except OSError:
        return ()
    return tuple(number for (number,) in _GROUP.iter_unpack(data))


def identified(peer: Peer) -> Peer:
    """Return a peer with its name and its groups from the user database. Call this through `look_up_users`."""
    if peer.user:
        groups = _groups_of_user(peer.user)
        return replace(peer, groups=groups, group_names=group_names(groups))
    groups = (*peer.groups, *_groups_of_user(peer.uid))
    return replace(peer, name=user_name(peer.uid), groups=groups, group_names=group_names((peer.gid, *groups)))


async def with_named_user(call: Call) -> Call:
    """Return a call with the groups of the user in whose name it asks, if there is one."""
    user = call.named_user
    return replace(call, named_groups=await look_up_users(groups_of, user)) if user is not None else call


def _groups_of_user(who: int | str) -> tuple[int, ...]:
    """Return the groups of a user, given by number or name; none when this machine does not know the user."""
    try:
        user = pwd.getpwnam(who) if isinstance(who, str) else pwd.getpwuid(who)
        return tuple(os.getgrouplist(user.pw_name, user.pw_gid))
    except KeyError, OSError, ValueError:
        return ()


def group_name(number: int) -> str:
    try:
        return grp.getgrgid(number).gr_name
    except KeyError:
        return str(number)
