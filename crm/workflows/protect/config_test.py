"""Writes the user's test of the settings, which is a meta-attribute of the whole service."""

from dataclasses import replace

from lxml.etree import _Element

from agents.common.foreign_text import command_line
from crm.admin.verbs.lifecycle import resource_in
from crm.cib import nvpairs
from crm.cib.nvpairs import META
from crm.cib.options import SETTINGS_TEST
lazy from crm.admin.editing.configuration import Configuration
lazy from crm.workflows.driver.plan import Work


def added_to(work: Work, configuration: Configuration, test: str | None) -> Work:
    """Return a plan that also sets the test. "" removes it, and None keeps it."""
    if test is None:
        return work

    def write(cib: _Element) -> None:
        service = resource_in(cib, work.name)
        if test:
            nvpairs.put(cib, service, META, SETTINGS_TEST, test)
        else:
            nvpairs.take(nvpairs.pairs(service, META, SETTINGS_TEST))

    def edit(cib: _Element) -> None:
        if work.edit:
            work.edit(cib)
        write(cib)

    write(configuration.root)
    option = command_line(("--test", test))
    return replace(work, edit=edit, line=work.line if option in work.line else f"{work.line} {option}")
