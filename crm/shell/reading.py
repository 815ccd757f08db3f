"""Read and show the configuration. This needs neither the tree of commands nor the checks of a change."""

import sys
from collections.abc import Sequence

from crm.admin.editing.configuration import Configuration, ConfigurationError
from crm.shell import printing
from crm.shell.session import ShellError
from crm.shell.shell import Shell


def current(shell: Shell) -> Configuration:
    """Return the configuration that is being edited, or the current one if nothing is being edited."""
    if shell.pending is not None:
        return shell.pending
    configuration = Configuration(shell.session.query_cib())
    if shell.collecting:
        shell.pending = configuration
    return configuration


def show(shell: Shell, words: Sequence[str]) -> None:
    """Print the objects that the words of `crm configure show` select."""
    as_xml = "xml" in words[:1]
    # Programs such as Puppet compare the XML with their own values, and write it back.
    hide = not as_xml or sys.stdout.isatty()
    try:
        text = current(shell).text(words[1:] if as_xml else words, as_xml=as_xml, hide_secrets=hide)
    except ConfigurationError as error:
        raise shell_error(error) from None
    printing.print_configuration(text, "plain" if as_xml else shell.display)


def shell_error(error: ConfigurationError) -> ShellError:
    """Convert the problems of an edit to a ShellError."""
    if len(error.problems) == 1:
        return ShellError(error.problems[0])
    return ShellError(f"{len(error.problems)} problems; nothing was changed", error.problems)
