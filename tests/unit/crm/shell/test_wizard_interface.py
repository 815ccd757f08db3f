"""Wizards refuse an interface that this node does not have."""

import pytest

from crm.shell.commands.script import check_interface
from crm.shell.session import ShellError


def test_a_mistyped_interface_is_named_with_those_that_exist() -> None:
    with pytest.raises(ShellError, match=r"no interface 'eht0'; it has .*lo"):
        check_interface("eht0")


@pytest.mark.parametrize("nic", ["lo", ""])
def test_an_interface_of_this_node_or_none_is_fine(nic: str) -> None:
    check_interface(nic)
    with pytest.raises(ShellError):
        check_interface(f"{nic}-missing")
