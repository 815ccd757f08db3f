"""Reads the options of a fence agent (FenceAgentAPI). It needs only the standard library."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

SHORT = {"-o": "action", "-n": "plug"}


def read_options(arguments: Sequence[str], stream: Iterable[str]) -> dict[str, str]:
    """Return the options of the command line, or else those on standard input: one name=value per line."""
    options = {}
    words = iter(arguments)
    for word in words:
        if word in SHORT:
            options[SHORT[word]] = next(words, "")
        elif word.startswith("--"):
            name, _, value = word[2:].partition("=")
            options[name] = value
        else:
            raise ValueError(f"unknown argument {word!r}")
    if not arguments:
        for line in stream:
            name, equals, value = line.strip().partition("=")
            if equals and not name.startswith("#"):
                options[name.strip()] = value.strip()
    return options
