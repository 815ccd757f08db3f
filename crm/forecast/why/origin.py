"""Finds author and time of a setting, from the configurations on this node's disk."""

import time
from collections.abc import Collection, Iterator
from typing import Final

from lxml.etree import _Element

from agents.common.ipc.errors import ApiError
from crm.cib import xml
from crm.core.events.given_reasons import reason_in
lazy from crm.admin.verbs.target import Target

MAX_VERSIONS: Final = 50
LOOK_S: Final = 1.0
"""Time after which no older configuration is read, because those of a large cluster take long."""


def origins(target: Target, settings: Collection[str]) -> dict[str, str]:
    """Return `set by root on n1 at 2026-01-31 14:30` for the ids of settings whose origin is on record."""
    found: dict[str, str] = {}
    missing = dict.fromkeys(settings, "")
    now_there: dict[str, dict[str, str]] = {}
    deadline = time.monotonic() + LOOK_S
    try:
        for document, written in _versions(target):
            there = _settings(document, missing)
            now_there = now_there or there
            for name in list(missing):
                if name in there and there[name] == now_there.get(name):
                    missing[name] = _words(document, written)
                else:
                    # The next younger version is the first that has the setting as it is now.
                    found[name] = missing.pop(name)
            if not missing or time.monotonic() > deadline:
                break
    except ApiError:
        # A user who may not read the history gets the answer without it.
        return {}
    return {name: words for name, words in found.items() if words}


def _versions(target: Target) -> Iterator[tuple[_Element, int]]:
    """Yield the configurations, the newest first, with the time at which each was written."""
    for each in target.call("cib.history")["versions"][:MAX_VERSIONS]:
        yield xml.parse(target.call("cib.version", serial=each["serial"])["xml"]), int(each["written"])


def _settings(document: _Element, names: Collection[str]) -> dict[str, dict[str, str]]:
    return {
        str(each.get("id")): {str(name): str(value) for name, value in each.attrib.items()}
        for each in document.iterfind("configuration//*[@id]")
        if each.get("id") in names
    }


def _words(document: _Element, written: int) -> str:
    user, node = document.get("update-user") or "", document.get("update-origin") or ""
    who = f" by {user}{f' on {node}' if node else ''}" if user else " by the cluster" if node else ""
    reason = reason_in(document.get("update-client", ""))
    why = f", for the reason: {reason}" if reason else ""
    return f"set{who} at {time.strftime('%Y-%m-%d %H:%M', time.localtime(written))}{why}"
