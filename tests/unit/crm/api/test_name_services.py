"""An LDAP or DNS server that does not answer delays only those who need it."""

import asyncio
import grp
import os
import pwd
import socket
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from crm.api import name_services, server
from crm.api.aio import AsyncClient
from crm.api.calls import Call, Peer
from crm.cib import xml
from crm.daemon.auth import access

OTHER = next(entry for entry in pwd.getpwall() if entry.pw_uid not in (0, os.geteuid()))
MANY = 5 * name_services.AT_ONCE
"""More look-ups than any pool has threads."""


@pytest.fixture
def answers(monkeypatch: pytest.MonkeyPatch) -> Iterator[threading.Event]:
    """Let all look-ups hang until the event is set. One in the thread of the event loop fails the test."""
    event = threading.Event()

    def hanging(real: Callable[..., Any]) -> Callable[..., Any]:
        def look_up(*arguments: Any, **options: Any) -> Any:
            if options.get("flags") != socket.AI_NUMERICHOST:
                assert threading.current_thread() is not threading.main_thread(), f"{real} blocks the event loop"
                event.wait()
            return real(*arguments, **options)

        return look_up

    for module, names in (
        (pwd, ("getpwuid", "getpwnam")),
        (grp, ("getgrgid", "getgrnam")),
        (os, ("getgrouplist",)),
        (socket, ("getaddrinfo",)),
    ):
        for name in names:
            monkeypatch.setattr(module, name, hanging(getattr(module, name)))
    yield event
    event.set()


def test_root_and_the_disk_do_not_wait_for_users_whose_names_are_looked_up(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, answers: threading.Event
) -> None:
    peers = iter([*[Peer(1, OTHER.pw_uid, OTHER.pw_gid)] * MANY, Peer(1, 0, 0)])
    monkeypatch.setattr(server, "peer_of", lambda _: next(peers))

    async def who(call: Call) -> list[Any]:
        visitor = access.Visitor(call, xml.empty())
        return [access.name_of(call.peer), visitor.user, list(visitor.groups)]

    async def story() -> None:
        api = server.ApiServer(tmp_path / "crm.sock")
        api.allowed_gid = OTHER.pw_gid
        api.method("cib.query", who)
        await api.start()
        clients = [await AsyncClient.connect(str(tmp_path)) for _ in range(MANY + 1)]
        *others, root = clients
        waiting = [asyncio.ensure_future(client.call("cib.query")) for client in others]
        assert await root.call("cib.query") == ["root", "", []]
        assert await asyncio.to_thread(lambda: "written") == "written"
        named = asyncio.ensure_future(root.call("cib.query", user=OTHER.pw_name))
        assert not any(each.done() for each in waiting)
        answers.set()
        for name, user, groups in await asyncio.gather(*waiting):
            assert (name, user, bool(groups)) == (OTHER.pw_name, OTHER.pw_name, True)
        assert await named == ["root", OTHER.pw_name, groups]
        for client in clients:
            await client.close()
        await api.close()

    asyncio.run(story())


def test_numeric_addresses_and_the_disk_do_not_wait_for_host_names(answers: threading.Event) -> None:
    async def story() -> None:
        waiting = [asyncio.ensure_future(name_services.look_up_host("localhost", 3121)) for _ in range(MANY)]
        assert await asyncio.to_thread(lambda: "written") == "written"
        assert [each[4] for each in await name_services.look_up_host("127.0.0.1", 3121)] == [("127.0.0.1", 3121)]
        assert not any(each.done() for each in waiting)
        answers.set()
        assert all(await asyncio.gather(*waiting))

    asyncio.run(story())


def test_a_host_keeps_its_addresses_while_the_name_server_hangs_or_fails(
    monkeypatch: pytest.MonkeyPatch, answers: threading.Event
) -> None:
    def no_such_name(*_: object, **__: object) -> None:
        raise socket.gaierror(socket.EAI_AGAIN, "Temporary failure in name resolution")

    async def story() -> None:
        monkeypatch.setattr(name_services, "_HOSTS", pool := ThreadPoolExecutor(1))
        answers.set()
        name_services.remember_host("localhost", 3122)
        pool.submit(answers.clear).result()
        known = await name_services.look_up_host("localhost", 3122)
        assert {each[4][1] for each in known} == {3122}
        answers.set()
        monkeypatch.setattr(socket, "getaddrinfo", no_such_name)
        assert await name_services.look_up_host("localhost", 3122) == known
        with pytest.raises(socket.gaierror):
            await name_services.look_up_host("never-seen", 3122)

    asyncio.run(story())
