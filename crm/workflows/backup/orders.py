"""Asks the nodes for the steps of `crm.workflows.backup.steps`."""

from collections.abc import Sequence
from typing import Any

from lxml.etree import _Element

from agents.backup.layout import CLUSTER, Backup
from agents.common.formats.step_values import known
from crm.admin.verbs import backups
from crm.admin.verbs.backups import Entry, Settings
from crm.admin.verbs.target import Target
from crm.workflows.protect import nodes
from crm.workflows.steps import orders, table
from crm.workflows.wizards.recipes import WizardError

_METHODS = {step.name: name for name, steps in table.METHODS.items() for step in steps if name.startswith("backup.")}


def ask(target: Target, node: str, step: str, **values: Any) -> Any:
    return nodes.call(target, _METHODS[step], node, step, orders.Backup(**values))


def this_node(target: Target) -> str:
    return str(target.call("membership")["node"])


def need_settings(cib: _Element) -> Settings:
    if (found := backups.find_settings(cib)) is None:
        raise WizardError("the cluster makes no backups yet. To begin:  crm backup setup REPOSITORY")
    return found


def choose_entries(cib: _Element, names: Sequence[str]) -> list[Entry]:
    """Return the entries that some names stand for, or all. Raise WizardError for an unknown name."""
    every = backups.list_entries(cib)
    tops = {
        top.get("id"): {each.get("id") for each in top.iter("*")} for top in cib.iterfind("configuration/resources/*")
    }
    found = []
    for name in names:
        near = [each for each in every if name in (each.mirror, *each.holders, *tops.get(each.held, ()))]
        if not (own := [each for each in every if each.name == name] or near):
            raise WizardError(f"no backup is made of {name}; expected one of {', '.join(each.name for each in every)}")
        found.append(own[0])
    return sorted({each.name: each for each in found}.values(), key=lambda each: each.name == CLUSTER) or every


def list_backups(target: Target, service: str = "", site: str = "") -> tuple[list[Backup], dict[str, int]]:
    """Return a site's backups, the oldest first, and the time of each site's newest one."""
    answer = ask(target, this_node(target), "list", service=service, site=site)
    return [known(Backup, each) for each in answer["backups"]], answer["sites"]
