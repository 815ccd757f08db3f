"""What a user asks of `crm protect` about the probe port and the DNS name."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Final

from agents.network.names import settings
from crm.workflows.wizards.recipes import WizardError

NONE: Final = "none"
"""The value that removes a port, a name, its servers or its command."""
MAX_KEY: Final = 16 << 10


@dataclass(frozen=True, slots=True)
class AccessRequest:
    """An empty value keeps what the service has. `key`: the content of `key_file`."""

    port: str = ""
    name: str = ""
    addresses: tuple[str, ...] = ()
    servers: tuple[str, ...] = ()
    ttl: str = ""
    command: str = ""
    key: str = field(default="", repr=False)
    key_file: str = ""

    def checked(self) -> AccessRequest:
        """Return the wish with the usual spelling of its values. Raise WizardError with all mistakes."""
        problems: list[str] = []

        def read(reader: Callable[[str], object], text: str) -> str:
            try:
                return text if text in ("", NONE) else str(reader(text))
            except ValueError as error:
                problems.append(str(error))
                return ""

        made = AccessRequest(
            read(_read_port, self.port),
            read(settings.read_name, self.name),
            tuple(
                read(lambda word: settings.text_of(settings.read_addresses([word])), each) for each in self.addresses
            ),
            tuple(read(settings.read_server, each) for each in self.servers),
            read(settings.read_ttl, self.ttl),
            self.command.strip(),
            self.key.removeprefix("\ufeff").strip(),
            self.key_file or "FILE" * bool(self.key),
        )
        mistakes = (
            (NONE in (self.ttl, *self.addresses), "none removes only a port, a name, its servers or its command"),
            (not self.command.isprintable(), "the DNS command has a control character; expected one line"),
            (made.key_file and not made.key, "the DNS key file is empty"),
            (len(made.key) > MAX_KEY or "\0" in made.key, f"the DNS key is no text of at most {MAX_KEY} characters"),
            (self.name == NONE and made.changes_name, "--dns-name none and the other options for DNS contradict"),
        )
        if problems := [*problems, *(text for is_made, text in mistakes if is_made)]:
            raise WizardError("nothing was changed", problems)
        return made

    @property
    def changes_name(self) -> bool:
        """Whether it has a setting of the name."""
        return bool(
            self.name not in ("", NONE) or self.addresses or self.servers or self.ttl or self.command or self.key
        )

    @property
    def words(self) -> list[str]:
        options: dict[str, Sequence[str]] = {
            "--probe-port": [self.port],
            "--dns-name": [self.name],
            "--dns-address": self.addresses,
            "--dns-server": self.servers,
            "--dns-key": [self.key_file],
            "--dns-ttl": [self.ttl],
            "--dns-command": [self.command],
        }
        return [word for option, values in options.items() for value in values if value for word in (option, value)]


def _read_port(text: str) -> int:
    if not re.fullmatch("[0-9]{1,5}", text) or not 0 < int(text) < 1 << 16:
        raise ValueError(f"the probe port is {text!r}; expected a number from 1 to 65535, or {NONE}")
    return int(text)
