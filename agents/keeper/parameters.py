"""Names the parameters that each agent for a replicated database defines."""

import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from pathlib import Path
from typing import ClassVar
lazy import ipaddress  # Most actions do not need it.

from agents.sdk import Agent, Misconfigured


class CommonParameters(Agent):
    product: ClassVar[str]
    """The name of the database, which is also that of its agent."""

    first_primary: str
    password: str
    addresses: str
    http_address: str
    http_port: int
    server_timeout: float

    def __init__(self) -> None:
        super().__init__()
        self.instance = self.instance.partition(":")[0]
        self._files: dict[str, Path] = {}

    def file(self, name: str) -> Path:
        if name not in self._files:
            self._files[name] = super().file(name).with_name(f"{self.product}-{self.instance}.{name}")
        return self._files[name]

    def keep_values(self) -> None:
        """Parse each parameter now, and never again. A keeper reads them in each round, and never gets new ones."""
        for each in self.parameters():
            with suppress(Misconfigured):  # Its first use says so.
                setattr(self, each.name, getattr(self, each.name))

    @property
    def log_path(self) -> Path:
        raise NotImplementedError

    @property
    def given_addresses(self) -> dict[str, str]:
        return dict(word.partition("=")[::2] for word in self.addresses.split())

    def check_values(self) -> None:
        """Raise Misconfigured for a value with which no node can start."""
        raise NotImplementedError

    def check_common(self, *paths: str) -> None:
        """Check the parameters of this class, and those with these names, which are paths."""
        for name in paths:
            if (path := str(getattr(self, name))) and not re.fullmatch("/.+", path):
                raise Misconfigured(f"{name} is {path!r}, expected an absolute path")
        if not re.fullmatch("[ -~]+", self.password):
            raise Misconfigured("password is missing or invalid, expected printable ASCII characters")
        self.check_words("http_address", [self.http_address], ipaddress.ip_address, "an IP address")
        self.check_words("addresses", self.given_addresses.values(), ipaddress.ip_address, "words such as n1=192.0.2.1")

    def check_words(self, name: str, words: Iterable[str], read: Callable[[str], object], expected: str) -> None:
        try:
            for word in words:
                read(word)
        except ValueError:
            raise Misconfigured(f"{name} is {getattr(self, name)!r}, expected {expected}") from None
