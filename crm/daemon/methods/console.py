"""API methods for logins of the web console: one-time links, sessions, and ending them at all members."""

import asyncio
import contextlib
import logging
import time
from collections.abc import Iterable
from typing import Any, Final, NoReturn

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.api.name_services import look_up_users
from crm.api.server import LOGIN, Call, Feed, Hub, Peer, Session
from crm.api.users import groups_of
from crm.cib import xml
from crm.cib.brief import brief
from crm.core.controller.status import ForgetOperation, ForgetResource, Lock, Operation, Update
from crm.daemon.auth import access, accounts, console_certificate, logins
from crm.daemon.auth.console_place import ConsolePlace
from crm.daemon.auth.sessions import InvalidTokenError, Kind, Sessions, Token
from crm.daemon.methods.base import NodeMethods
from crm.daemon.methods.gateway import issue_certificate
from crm.daemon.node.assembly import Node
from messaging.errors import SetupError
from messaging.wire import keyring
from messaging.wire.keyring import Keyring

PEER_S: Final = 2.0
"""Time for another member to answer."""
_log = logging.getLogger("vigil.console")


def resources_of(updates: Iterable[Update]) -> list[str]:
    """Return the names of the resources that these updates are about; none if one is about a node."""
    names: set[str] = set()
    for update in updates:
        match update:
            case Operation():
                names.add(update.resource.id)
            case ForgetOperation() | ForgetResource() | Lock():
                names.add(update.resource_id)
            case _:
                return []
    return sorted({name.partition(":")[0] for name in names})


class ConsoleMethods(NodeMethods):
    """Logins of the web console.

    `link`, `authority` and `brief` are for every client of the daemon, the others only for `vigil-console`.
    """

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self._place = ConsolePlace(node.settings.api_socket.parent)
        self._sessions = Sessions()
        self._attempts = logins.Attempts()
        self._named, self._nameless = Hub(), Hub()
        node.api.sessions = self.session
        node.cib.listeners.append(self._recorded)

    async def start(self, call: Call) -> dict[str, Any]:
        """Return a certificate for HTTPS.

        `hosts`: the names and addresses by which browsers reach this node. `url`: the console's address.
        """
        call.only("hosts", "url")
        hosts = call.params.get("hosts") or []
        if not isinstance(hosts, list) or not all(isinstance(host, str) for host in hosts):
            raise ApiError(errors.BAD_REQUEST, "console.start: parameter hosts: expected a list of names")
        settings = self.node.settings
        self._place.remember(call.text("url", "") or "", call.peer.pid)
        text = await self._certificate(hosts)
        return {"node": settings.node_name, "cluster": settings.cluster, "credentials": text}

    async def _certificate(self, hosts: list[str]) -> str:
        settings, now = self.node.settings, int(time.time())
        signer = self._ring().sending.derive(b"name of the console's signer").hex()
        kept = await asyncio.to_thread(console_certificate.load, settings.state_dir)
        if kept is None or not kept.serves(hosts, signer, now):
            text = await issue_certificate(str(settings.key_file), "console", settings.node_name, *hosts)
            kept = console_certificate.Kept(hosts, signer, now, text)
            with contextlib.suppress(OSError):  # The console is needed with a full disk, too.
                await asyncio.to_thread(console_certificate.save, settings.state_dir, kept)
        return kept.credentials

    async def authority(self, call: Call) -> dict[str, Any]:
        """Return the certificate with which a browser trusts the consoles. `missing`: nodes that it does not cover."""
        call.only()
        settings, found = self.node.settings, await self._ask_others("console.hosts", {})
        found[settings.node_name] = await self.peer_hosts({})
        hosts = sorted({host for each in found.values() for host in each})
        text = await issue_certificate(str(settings.key_file), "authority", settings.node_name, *hosts)
        return {"certificate": text, "missing": [name for _, name in settings.nodes if not found.get(name)]}

    async def peer_hosts(self, params: dict[str, Any]) -> list[str]:
        """Return the names in the certificate of this node's console."""
        kept = await asyncio.to_thread(console_certificate.load, self.node.settings.state_dir)
        return [] if kept is None else kept.hosts

    async def link(self, call: Call) -> dict[str, Any]:
        """Return a one-time token that opens a session for the caller, and the console's address on each member."""
        call.only()
        user, certificate = access.name_of(call.peer), call.peer.certificate
        # A link ends with the access that it comes from. Root gets one even if the user database does not answer.
        standing = "" if certificate or user == "root" else await self._standing(user)
        token = self._sessions.issue(self._ring(), Kind.LINK, user, int(time.time()), certificate, standing)
        return {"token": token, "node": self.node.settings.node_name, "urls": await self._urls()}

    async def open(self, call: Call) -> dict[str, Any]:
        """Open a session for a one-time token, a password of this machine, or a certificate.

        `address`: the browser's address.
        """
        call.only("token", "user", "password", "certificate", "challenge", "signature", "address")
        if call.text("token") is not None:
            found = self._check(Kind.LINK, call.need_text("token"))
            await self._end(found)
            await self._need_account(found)
            return self._new_session(found.user, found.certificate, found.standing)
        proof = {"address": call.text("address", "") or ""}
        if call.text("password") is not None:
            proof |= {"user": call.need_text("user"), "password": call.need_text("password")}
            user = await self._member(proof)
            return self._new_session(user, standing=await self._standing(user))
        challenge = self._check(Kind.CHALLENGE, call.need_text("challenge"))
        await self._end(challenge)
        names = ("certificate", "challenge", "signature")
        proof |= {name: call.need_text(name) for name in names} | {"key_file": str(self.node.settings.key_file)}
        return await self._certified(proof)

    async def challenge(self, call: Call) -> dict[str, Any]:
        """Return a text that a browser signs to prove a certificate."""
        call.only()
        return {"challenge": self._sessions.issue(self._ring(), Kind.CHALLENGE, "", int(time.time()))}

    async def _member(self, proof: dict[str, str]) -> str:
        """Return the user with this password, who must be in the group of the local API.

        The refusal does not reveal which part was wrong.
        """
        user, group = proof["user"], self.node.settings.api_group
        self._need_attempt(user, proof["address"])
        known = await logins.ask(proof)
        if known is None or group not in await look_up_users(groups_of, user):
            self._refuse(proof, user, f"wrong name or password, or not in the group {group}")
        return user

    async def _certified(self, proof: dict[str, str]) -> dict[str, Any]:
        self._need_attempt("", proof["address"])
        found = await logins.ask(proof)
        if found is None:
            self._refuse(proof, "", "this is no certificate of a user of this cluster with its key")
        return self._new_session(found["user"], found["certificate"])

    def _need_attempt(self, user: str, address: str) -> None:
        if not self._attempts.allowed(user, address, time.monotonic()):
            text = f"too many failed logins; try again in {logins.WINDOW_S // 60} minutes, or use crm console"
            raise ApiError(errors.REFUSED, text)

    def _refuse(self, proof: dict[str, str], user: str, text: str) -> NoReturn:
        self._attempts.failed(user, proof["address"], time.monotonic())
        _log.warning("failed login to the web console: %r from %s", user, proof["address"] or "this machine")
        raise ApiError(errors.PERMISSION_DENIED, text)

    async def close(self, call: Call) -> dict[str, Any]:
        """End a session at all members."""
        call.only("session")
        with contextlib.suppress(ApiError):  # a session that has ended already is fine
            await self._end(self._check(Kind.SESSION, call.need_text("session")))
        return {}

    def session(self, text: str) -> Session:
        """Return the user and certificate of this session. Raise ApiError if it is invalid."""
        found = self._check(Kind.SESSION, text)
        return Session(found.user, found.serial, found.certificate, lambda: self._need_account(found))

    async def _need_account(self, token: Token) -> None:
        """Raise ApiError if the user's access was withdrawn. The token then ends at all members, and for good."""
        if token.standing and (why := accounts.withdrawn(token.user, token.standing, await self._standing(token.user))):
            _log.warning("a login to the web console has ended: %s", why)
            # This ends the connection that asks, and with it the calling task.
            await asyncio.shield(self._end(token))
            raise ApiError(errors.PERMISSION_DENIED, why)

    async def _standing(self, user: str) -> str:
        return await look_up_users(accounts.standing, user, self.node.settings.api_group, time.time())

    async def brief(self, call: Call) -> dict[str, Any]:
        """Return the parts of the CIB that a status needs, for all resources or only for `resources`."""
        call.only("resources")
        names = call.params.get("resources") or []
        if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
            raise ApiError(errors.BAD_REQUEST, "cib.brief: parameter resources: expected a list of names")
        visitor = self.visitor(call)
        return {"xml": xml.to_text(brief(visitor.readable(), frozenset(names))), "writes": visitor.writes()}

    async def changes(self, call: Call, feed: Feed) -> None:
        """Send the names of the resources whose state has changed, on any node. An empty list: anything may have
        changed.

        Clients that may not read the whole CIB always get an empty list.
        """
        call.only()
        await (self._named if self.visitor(call).reads_everything else self._nameless).serve(call, feed)

    def _recorded(self, updates: Iterable[Update]) -> None:
        if self._named.subscribers:
            self._named.publish({"resources": resources_of(updates)})
        if self._nameless.subscribers:
            self._nameless.publish({"resources": []})

    async def peer_end(self, params: dict[str, Any]) -> dict[str, Any]:
        """Forget a token that another member has ended."""
        serial = str(params.get("serial"))
        self._sessions.end(serial, int(params.get("until") or 0), int(time.time()))
        self.node.api.end_session(serial)
        return {}

    async def peer_url(self, params: dict[str, Any]) -> str:
        """Return the address of this node's console; empty when the console does not run."""
        return self._place.url()

    async def _urls(self) -> dict[str, str]:
        found = {self.node.settings.node_name: await self.peer_url({})} | await self._ask_others("console.url", {})
        return {name: url for name, url in found.items() if url}

    def _new_session(self, user: str, certificate: str = "", standing: str = "") -> dict[str, Any]:
        if certificate:
            access.guard(Call(LOGIN, {}, Peer(0, 0, 0, (), user, certificate)), self.node.cib.document)
        token = self._sessions.issue(self._ring(), Kind.SESSION, user, int(time.time()), certificate, standing)
        return {"session": token, "user": user, "until": self._check(Kind.SESSION, token).until}

    async def _end(self, token: Token) -> None:
        """End a token at all members. A member that does not answer in time accepts the token until it expires."""
        params = {"serial": token.serial, "until": token.until}
        await self.peer_end(params)
        await self._ask_others("console.end", params)

    async def _ask_others(self, method: str, params: dict[str, Any]) -> dict[str, Any]:
        """Return the answers of the other members, by their names."""
        view, own = self.node.controller.view, self.node.settings.node_id
        names = {each.node_id: each.name for each in (view.members if view is not None else ()) if each.node_id != own}
        answers = await self.node.peers.ask_all(names, method, params, PEER_S)
        return {names[number]: answer for number, answer in answers.items()}

    def _check(self, kind: Kind, text: str) -> Token:
        try:
            return self._sessions.check(self._ring(), kind, text, int(time.time()))
        except InvalidTokenError as error:
            raise ApiError(errors.PERMISSION_DENIED, str(error)) from None

    def _ring(self) -> Keyring:
        """Return the current keys, which can change while the daemon runs."""
        try:
            return keyring.load(self.node.settings.key_file)
        except SetupError as error:
            raise ApiError(errors.FAILED, str(error)) from None
