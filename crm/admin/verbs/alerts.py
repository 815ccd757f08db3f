"""Adds an alert that tells people about the health, from nothing but its address."""

import re
from collections.abc import Iterator, Sequence
from itertools import chain, count
from typing import Final
from urllib.parse import urlsplit

from lxml import etree

from agents.common.ipc import errors
from crm.admin.verbs.problems import VerbError
from crm.cib import xml

FORMATS: Final = ("slack", "mattermost", "discord", "teams", "ntfy", "json")
PARAMETERS: Final = {
    "webhook": ("token_file", "ca_file", "retries"),
    "mail": ("smtp", "from", "security", "user", "password_file", "ca_file"),
}
_VENDORS: Final = {
    "slack": r"hooks\.slack(-gov)?\.com/",
    "discord": r"([^/]+\.)?discord(app)?\.com/",
    "teams": r"[^/]+\.(logic\.azure\.com|api\.powerplatform\.com|webhook\.office\.com)/",
    "ntfy": r"ntfy\.[^/]+/",
    "mattermost": r".*/hooks/[a-z0-9]{26}$",
}
_MAIL: Final = re.compile(r"[^\s@,/:]+@[^\s@,/:]+(, ?[^\s@,/:]+@[^\s@,/:]+)*")


def add(cib: etree._Element, recipient: str, form: str = "", name: str = "", settings: Sequence[str] = ()) -> str:
    """Add an alert, or replace the one with this name or this only recipient. Return its id."""
    agent, parameters = (
        ("mail", {}) if _MAIL.fullmatch(recipient) else ("webhook", {"format": _format(recipient, form)})
    )
    if agent == "mail" and form:
        raise VerbError(errors.BAD_REQUEST, "--format is for URLs, and this is a mail address")
    for key, equals, value in (each.partition("=") for each in settings):
        if not equals or key not in PARAMETERS[agent]:
            expected = ", ".join(PARAMETERS[agent])
            raise VerbError(errors.BAD_REQUEST, f"{key!r} is no setting; expected NAME=VALUE with one of {expected}")
        parameters[key] = value
    section = xml.section(cib, "alerts")
    if section is None:
        section = etree.SubElement(next(cib.iterchildren("configuration")), "alerts")
    old = next((each for each in section.iterchildren("alert") if _is_meant(each, name, recipient)), None)
    if old is not None and (old.get("path") not in PARAMETERS or len(old.findall("recipient")) > 1):
        raise VerbError(
            errors.CONFLICT, f"the alert {old.get('id')} has another agent or more recipients; choose a new --name"
        )
    taken = {each.get("id") for each in cib.iter("*")}
    if old is None and name in taken:
        raise VerbError(errors.CONFLICT, f"{name} is the id of something else; choose another --name")
    free = (each for each in _names(parameters.get("format", agent)) if each not in taken)
    name = name or (next(free) if old is None else old.get("id", ""))
    alert = etree.Element("alert", id=name, path=agent)
    for tag, values in (("meta_attributes", {"messages": "health"}), ("instance_attributes", parameters)):
        if values:
            holder = etree.SubElement(alert, tag, id=f"{name}-{tag}")
            for key, value in values.items():
                etree.SubElement(holder, "nvpair", id=f"{name}-{tag}-{key}", name=key, value=value)
    etree.SubElement(alert, "recipient", id=f"{name}-recipient", value=recipient)
    if old is None:
        section.append(alert)
    else:
        section.replace(old, alert)
    return name


def _is_meant(alert: etree._Element, name: str, address: str) -> bool:
    if name:
        return alert.get("id") == name
    return [recipient.get("value") for recipient in alert.iterchildren("recipient")] == [address]


def _names(first: str) -> Iterator[str]:
    return chain([first], (f"{first}-{number}" for number in count(2)))


def _format(url: str, given: str) -> str:
    """Return the format for a URL. No error repeats the URL, because it is a secret."""
    try:
        parts = urlsplit(url)
        valid = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0
    except ValueError:
        valid = False
    if not valid or not re.fullmatch("[!-~]+", url):
        raise VerbError(errors.BAD_REQUEST, "the recipient is invalid; expected https://HOST/PATH or a mail address")
    known = (name for name, pattern in _VENDORS.items() if re.match(pattern, f"{parts.hostname}{parts.path}"))
    if (found := given or next(known, "")) not in FORMATS:
        problem = f"{given!r} is no format" if given else f"the URL does not show what runs on {parts.hostname}"
        raise VerbError(errors.BAD_REQUEST, f"{problem}; expected --format with one of {', '.join(FORMATS)}")
    return found
