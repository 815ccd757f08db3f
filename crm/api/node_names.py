"""Matches the names of nodes without regard to case, as Pacemaker does. Agents such as pgsql rely on this."""

lazy from collections.abc import Iterable


def spelled(name: str, known: Iterable[str]) -> str:
    """Return a name as it is among the known ones. It stays as it is if it could mean none of them, or several."""
    alike = {each for each in known if each.lower() == name.lower()}
    return alike.pop() if len(alike) == 1 else name
