"""Reads the arguments of `podman run` (podman-run(1))."""

from collections.abc import Iterable, Sequence
from typing import Final

Option = tuple[str, str]
_SHORT: Final = {
    "a": "attach",
    "c": "cpu-shares",
    "d": "detach",
    "e": "env",
    "h": "hostname",
    "i": "interactive",
    "l": "label",
    "m": "memory",
    "P": "publish-all",
    "p": "publish",
    "q": "quiet",
    "t": "tty",
    "u": "user",
    "v": "volume",
    "w": "workdir",
}
_SWITCHES: Final = frozenset((
    "detach", "disable-content-trust", "env-host", "http-proxy", "init", "interactive", "no-healthcheck", "no-hostname",
    "no-hosts", "oom-kill-disable", "passwd", "privileged", "publish-all", "quiet", "read-only", "read-only-tmpfs",
    "replace", "rm", "rmi", "rootfs", "sig-proxy", "tls-verify", "tty", "unsetenv-all",
))  # fmt: skip


def parse(words: Sequence[str]) -> tuple[list[Option], list[str]]:
    """Return the options by their long names, and the image with its command. Raise ValueError."""
    options: list[Option] = []
    left = list(words)
    while left and left[0].startswith("-") and (word := left.pop(0)) != "--":
        if word.startswith("--"):
            name, given, value = word[2:].partition("=")
        elif word[1:2] in _SHORT:
            name, given, value = _SHORT[word[1]], word[2:], word[2:].removeprefix("=")
            if name in _SWITCHES and given and given == value:
                left.insert(0, f"-{given}")
                given = ""
        else:
            raise ValueError(f"{word} is no option of podman run")
        if not (given or name in _SWITCHES or left):
            raise ValueError(f"{word} lacks its value")
        options.append((name, value if given else "true" if name in _SWITCHES else left.pop(0)))
    return options, left


def words_of(options: Iterable[Option]) -> list[str]:
    return [f"--{name}={value}" for name, value in options]


def mounts(options: Iterable[Option]) -> list[tuple[str, str, bool]]:
    """Return the source, the folder inside, and whether it is writable. A volume without a name has the source ""."""
    found = []
    for name, value in options:
        if name == "volume":
            source, inside, flags, *_ = (*(value if ":" in value else f":{value}").split(":"), "")
            found.append((source, inside, "ro" not in flags.split(",")))
        elif name == "mount" and ("type=bind" in value or "type=volume" in value):
            given = dict(each.partition("=")[::2] for each in value.split(","))
            inside = given.get("destination") or given.get("dst") or given.get("target", "")
            writable = given.get("ro", given.get("readonly")) in (None, "false")
            found.append((given.get("source") or given.get("src", ""), inside, writable))
    return found


def tcp_ports(options: Iterable[Option]) -> list[tuple[str, int]]:
    """Return the host's address ("": all) and port for each single port that is published."""
    return _ports(value for name, value in options if name == "publish" and not value.endswith(("/udp", "/sctp")))


def udp_ports(options: Iterable[Option]) -> list[tuple[str, int]]:
    return _ports(value for name, value in options if name == "publish" and value.endswith("/udp"))


def _ports(published: Iterable[str]) -> list[tuple[str, int]]:
    outside = (each.rpartition(":")[0].rpartition(":") for each in published)
    return [(host.strip("[]"), int(port)) for host, _, port in outside if port.isdecimal()]
