"""Finds the files of shadows: named copies of the CIB for trying out changes.

Root's shadows are `/var/lib/pacemaker/cib/shadow.NAME`, where crmsh and playbooks look for them (`CIB_shadow_dir` names
another folder). Other users have theirs in `~/.local/state/vigil/shadows/NAME.xml`. `CRM_SHADOW_DIR` names a folder
with files `NAME.xml` for any user. `CIB_shadow=NAME` in the environment makes shell and commands work on a shadow, as
`CIB_file` does with any file.

The configuration that a shadow was made from is stored next to it. A commit transfers only the differences between the
two, so that changes by others stay. A shadow that began empty has no such file. Agents call commands that import this
module, so it imports only os.
"""

import os

FOLDER = "~/.local/state/vigil/shadows"
SHARED = "/var/lib/pacemaker/cib"
ENV_FOLDER = "CRM_SHADOW_DIR"
ENV_SHARED = "CIB_shadow_dir"
ENV_SHADOW = "CIB_shadow"
LIVE = "live"
_PREFIX = "shadow."
_BASE = ".base."


def path_of(name: str) -> str:
    """Return the file of a shadow. Raise ValueError if the name is invalid."""
    if not name or "/" in name or name.startswith(".") or name == LIVE:
        raise ValueError(f"{name!r} cannot be the name of a shadow; expected a plain word")
    own = f"{_own()}/{name}.xml"
    shared = _shared()
    return own if shared is None or os.path.exists(own) else f"{shared}/{_PREFIX}{name}"  # noqa: PTH110 (pathlib costs 10 ms)


def base_of(name: str) -> str:
    """Return the file with the configuration that a shadow was made from.

    The file may be missing. Raise ValueError if the name is invalid.
    """
    path = path_of(name)
    if path.endswith(".xml"):
        return path.removesuffix(".xml") + ".base"
    return path.removesuffix(_PREFIX + name) + _BASE + name


def names() -> list[str]:
    """Return the names of all shadows."""
    found = {name.removesuffix(".xml") for name in _files(_own()) if name.endswith(".xml")}
    found |= {name.removeprefix(_PREFIX) for name in _files(_shared()) if name.startswith(_PREFIX)}
    return sorted(found)


def chosen() -> str | None:
    """Return the shadow that the environment names."""
    return os.environ.get(ENV_SHADOW) or None


def _own() -> str:
    return os.path.expanduser(os.environ.get(ENV_FOLDER, FOLDER))  # noqa: PTH111 (pathlib costs 10 ms)


def _shared() -> str | None:
    """Return the folder with root's shadows; None for other users, or if `CRM_SHADOW_DIR` is set."""
    if ENV_FOLDER in os.environ:
        return None
    return os.environ.get(ENV_SHARED) or (SHARED if os.geteuid() == 0 else None)


def _files(folder: str | None) -> list[str]:
    try:
        return [] if folder is None else os.listdir(folder)  # noqa: PTH208 (pathlib costs 10 ms)
    except OSError:
        return []
