"""Find an edit that gives a database an address at which it does not listen. Its clients would be refused there."""

from collections.abc import Iterator
from typing import Final

lazy from lxml.etree import _Element

from agents.common.foreign_text import command_line
from agents.common.formats import replication_record
from agents.databases import listening
from crm.admin.verbs.resources import state_in
from crm.cib import addresses
from crm.cib.claims import spell_address
from crm.cib.report import ReportItem, Severity
from crm.cib.settings import Reader

CODE: Final = "address-not-served"
_OF_ADDRESSES: Final = ("listen_addresses", "bind_address")


def unserved_addresses(base: _Element, root: _Element) -> Iterator[ReportItem]:
    """Yield an error for each such address that is new."""
    after = _find(root)
    before = _find(base) if after else {}
    for name, (listen, own) in after.items():
        former, had = before.get(name, (listen, set()))
        for ip in sorted(each for each in own if each not in had or (_has(former, each) and not _has(listen, each))):
            restart = command_line(("crm", "database", "restart", name))
            if not _has(listen, ip):
                command = command_line(("crm", "resource", "param", name, "set", "listen", f"{listen},{ip}"))
                text = f"the database would not listen at its address {ip}; expected that in listen:  {command}"
            elif _needs_restart(base, name, is_changed=not _has(former, ip)):
                text = f"the database does not listen at {ip} yet. Change only listen first, and then:  {restart}"
            else:
                continue
            yield ReportItem(Severity.ERROR, CODE, f"primitive {name}", text)


def _has(listen: str, ip: str) -> bool:
    return ip in map(spell_address, listening.split(listen))


def _needs_restart(base: _Element, name: str, *, is_changed: bool) -> bool:
    """Return whether a server with a keeper runs with other addresses. It takes a new `listen` only at its start."""
    told = [node.attributes for node in state_in(base).nodes]
    running = [each for each in told if replication_record.CONDITION.format(name) in each]
    pending = {word for each in running for word in each.get(replication_record.PENDING.format(name), "").split(", ")}
    return bool(running) and (is_changed or not pending.isdisjoint(_OF_ADDRESSES))


def _find(cib: _Element) -> dict[str, tuple[str, set[str]]]:
    """Return the parameter `listen` of each resource that follows the cluster, and its database's addresses."""
    settings = Reader(cib)
    found: dict[str, tuple[str, set[str]]] = {}
    for each in cib.iterfind("configuration/resources/*/primitive[@provider='vigil']"):
        if listening.follows_cluster(listen := settings.parameter(each, "listen").text):
            name = each.get("id", "")
            found[name] = listen, addresses_of(cib, settings, settings.parameter(each, "resource").text or name)
    return found


def addresses_of(cib: _Element, settings: Reader, database: str) -> set[str]:
    """Return the lone addresses that stay with a database, and those that follow the condition of its copies."""
    clones = {
        top.get("id") for top in cib.iterfind("configuration/resources/*") for each in top if each.get("id") == database
    }
    condition = replication_record.CONDITION.format(database)
    tied = {
        each.get("rsc")
        for each in cib.iterfind("configuration/constraints/*")
        if (each.get("with-rsc") in clones and each.get("score", "").lstrip("+") == "INFINITY")
        or any(expression.get("attribute") == condition for expression in each.iter("expression"))
    }
    lone = (each for each in cib.iterfind("configuration/resources/primitive") if each.get("id") in tied)
    return {spell_address(ip) for each in lone for ip in addresses.all_set_by(settings, each)}
