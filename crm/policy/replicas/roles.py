"""Compares the nodes that the parameters of a database name with those of the cluster."""

from collections.abc import Collection, Iterator, Mapping
from typing import Final

_NAMING: Final = {"never_promoted": False, "never_synchronous": False, "delayed": True, "addresses": True}
"""The parameters, and whether their words have the form NODE=VALUE."""


def unknown_nodes(parameters: Mapping[str, str], nodes: Collection[str]) -> Iterator[str]:
    """Yield a sentence for each name that is no node. The agent would silently treat no copy as it says."""
    for parameter, has_values in _NAMING.items():
        for word in parameters.get(parameter, "").split():
            if (name := word.partition("=")[0] if has_values else word) not in nodes:
                expected = f"{', '.join(sorted(nodes))}{', with spaces between them' if ',' in word else ''}"
                yield f"{parameter} names {name!r}, which is no node; expected some of {expected}"
