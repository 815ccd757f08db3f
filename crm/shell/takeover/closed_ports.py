"""Tries Vigil's ports while Pacemaker still runs. corosync needs no TCP, so its firewall seldom lets Vigil through."""

from agents.checks.port_probe import Answer
from crm.config import Config, for_node
from crm.shell.cluster import firewall, setup
from crm.shell.session import ShellError
from crm.shell.shell import Shell


def check(shell: Shell, config: Config) -> None:
    """Raise ShellError if a firewall is in the way, unless the user forces the step. Warn of a node that is off."""
    # The configuration of a plan is that of the first node, wherever it was made.
    each_node = (config, *(for_node(config, node.name) for node in config.nodes))
    trials = firewall.try_nodes(next((each for each in each_node if not setup.absent_addresses(each)), config))
    lines = firewall.advice(config, trials)
    if not shell.force and any(each.problem and each.tcp is not Answer.ABSENT for each in trials):
        raise ShellError(
            "Vigil's nodes would not reach each other; nothing was changed",
            (*lines, "if you know that the ports are open, repeat the step as:  crm --force takeover ..."),
        )
    for line in lines:
        shell.warn(line)
