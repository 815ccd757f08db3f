"""Asks this node's daemon for the cluster's account at its provider, and shares who has had an address last.

The fence device is the only place of the account. So an address follows a new credential or a new node at once, and
needs no restart for that.
"""

from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property
from ipaddress import ip_address
from typing import Any, Final, NamedTuple
from xml.etree import ElementTree

from agents.common.ipc.client import Client
from agents.common.ipc.errors import ApiError
from agents.common.secrecy import STASHED
from agents.providers import table
from agents.providers.model import Account, Cloud, Movable

ANSWER_S: Final = 5.0
TRANSLATED: Final = "translated"
CARRIED: Final = "carried"
"""The two forms of an address: the provider translates it, or an interface carries it."""
_LAST_HOLDER: Final = "cloud-address-{}"
"""A private attribute of the node to which the provider has last given an address. Its value is the form."""


class AccountError(Exception):
    """This node cannot use the cluster's account. `command` repairs that."""

    def __init__(self, cause: str, command: str) -> None:
        super().__init__(cause)
        self.command = command


class Access(NamedTuple):
    """The way to the provider. `server_id`: that of this node. `servers`: the ids by node."""

    account: Account
    server_id: str
    servers: dict[str, str]

    @property
    def title(self) -> str:
        return table.PROVIDERS[self.account.provider].title

    def connect(self) -> Cloud:
        return table.connect(self.account)

    def node_of(self, server_id: str) -> str:
        """Return the node on a server; "" for a server outside the cluster."""
        return next((node for node, each in self.servers.items() if each == server_id), "")


def form_of(address: Movable) -> str:
    return TRANSLATED if address.translated else CARRIED


class Cluster:
    """The daemon of this node. An object reads the configuration once. Calls without an own remark raise ApiError."""

    def __init__(self, client: Any = None) -> None:
        self.client = client or Client(timeout_s=ANSWER_S)

    @cached_property
    def node(self) -> str:
        return str(self.client.call("membership")["node"])

    @cached_property
    def _primitives(self) -> list[ElementTree.Element]:
        return list(ElementTree.fromstring(self.client.call("cib.query", scope="resources")["xml"]).iter("primitive"))

    @property
    def _devices(self) -> list[ElementTree.Element]:
        return [each for each in self._primitives if each.get("type") == table.FENCE_AGENT]

    def has_account(self) -> bool:
        return bool(self._devices)

    def advise_setup(self) -> str:
        """Return the command that gives the account a new credential."""
        provider = _parameters(self._devices[0]).get("provider") if self._devices else None
        return "crm fencing setup" + (f" {provider} --password-file FILE" if provider in table.PROVIDERS else "")

    def read_access(self) -> Access:
        """Return the account with its credential. Raise AccountError."""
        if not self._devices:
            raise AccountError("the cluster has no account at a provider", "crm fencing setup")
        device = self._devices[0]
        given, name = _parameters(device), device.get("id", "")
        again = self.advise_setup()
        try:
            given |= {key: self._read_secret(name, key) for key, value in given.items() if value == STASHED}
            account, servers = table.read_account(given), table.read_servers(given.get("servers", ""))
        except ValueError as error:
            raise AccountError(f"in the fence device {name}, {error}", again) from None
        own = next((each for node, each in servers.items() if node.lower() == self.node.lower()), "")
        if not own:
            raise AccountError(f"the fence device {name} names no server for this node", again)
        return Access(account, own, servers)

    def _read_secret(self, device: str, name: str) -> str:
        try:
            return str(self.client.call("secret.get", resource=device, name=name)["value"])
        except ApiError as error:
            raise ValueError(f"the {name} cannot be read: {error.message}") from None

    def list_addresses(self) -> Iterator[tuple[str, str, str]]:
        """Yield the address, the id and the agent's type of each resource that has the parameter `ip`."""
        for each in self._primitives:
            with suppress(ValueError):
                if each.get("class") != "stonith":
                    yield str(ip_address(_parameters(each).get("ip", ""))), each.get("id", ""), each.get("type", "")

    def recall(self, ip: str) -> str:
        """Return the form of an address if this node has had it last; "" if not, or if the daemon does not answer."""
        with suppress(ApiError):
            return self._last_holders(ip).get(self.node, "")
        return ""

    def is_held(self, ip: str) -> bool:
        """Return whether a member has had an address last, and could start it without the provider."""
        return bool(self._last_holders(ip))

    def remember(self, ip: str, form: str) -> None:
        """Note that this node has an address, and that no other one has. That only helps, so it raises nothing."""
        with suppress(ApiError):
            known = self._last_holders(ip)
            if known.pop(self.node, "") != form:
                self._set(self.node, ip, form)
            for node in known:
                self._set(node, ip, None)

    def forget(self, ip: str) -> None:
        """Note that the provider has not given an address to this node. It raises nothing."""
        with suppress(ApiError):
            if self.recall(ip):
                self._set(self.node, ip, None)

    def _last_holders(self, ip: str) -> dict[str, str]:
        name = _name_of(ip)
        values = self.client.call("attribute.query", name=name, lifetime="reboot", held=True)["values"]
        return {node: own[name] for node, own in values.items() if own.get(name)}

    def _set(self, node: str, ip: str, form: str | None) -> None:
        self.client.call("attribute.update", node=node, name=_name_of(ip), value=form, private=True)


def _name_of(ip: str) -> str:
    return _LAST_HOLDER.format(ip.replace(":", "."))


def _parameters(primitive: ElementTree.Element) -> dict[str, str]:
    return {each.get("name", ""): each.get("value", "") for each in primitive.iterfind("instance_attributes/nvpair")}
