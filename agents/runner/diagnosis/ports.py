"""Finds the port number in an agent's message about a port that is already in use."""

import re
from typing import Final

IN_USE: Final = re.compile(
    r"address (?:is )?already in use|port\b.*\b(?:in use|taken|occupied)|in use.*\bport\b", re.IGNORECASE
)
"""Messages of agents and daemons about a port that another program uses."""
_PORT: Final = re.compile(r"(?:\bport\D{0,3}|\d\.\d{1,3}:|[^\s\d:]:)(\d{1,5})\b(?!:?\d)", re.IGNORECASE)
"""Port number after the word "port" or after an address. A time of day, as in a line of a log, does not match."""


def port_in(words: str, parameter: str = "") -> str:
    """Return the port from a message about a port in use, or "" if the message is about something else.

    `parameter`: the port in the resource's parameters. It is returned if the message names none.
    """
    if not IN_USE.search(words):
        return ""
    named = _PORT.search(words)
    return named[1] if named is not None else parameter
