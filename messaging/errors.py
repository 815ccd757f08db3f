"""The errors of messaging. The type of an error says whose fault it is.

MessagingError
  +-- InvariantBroken   our own fault: the state is not what our rules promise; the daemon stops rather than guesses
  +-- Malformed         a peer's fault: bytes that do not decode; counted and dropped, never raised past the edge
  +-- SetupError        a person's: configuration, key ring, state or permissions; its text says what to do
"""


class MessagingError(Exception):
    """Base of all errors of this package."""


class InvariantBroken(MessagingError):
    """Raised if a rule of our own code is broken."""


class Malformed(MessagingError):
    """Raised if received bytes have no meaning."""


class SetupError(MessagingError):
    """Raised if the daemon cannot run with this setup. The text is for people."""


def invariant(holds: bool, text: str) -> None:
    """Raise InvariantBroken unless the condition holds. This check is always active."""
    if not holds:
        raise InvariantBroken(text)
