"""Runs the agents of resources and fence devices, and reads their descriptions.

Read `core` first. Its `Runner` and `run` are public under the name of this package.

    standards   the conventions of OCF, LSB, Heartbeat and fence agents
    systemd     systemd units as resources
    containers  the containers of a unit
    diagnosis   likely causes of a failure
    repair      puts back what another manager of the machine has removed
    host        runs programs for the steps of a set-up
"""

lazy from agents.runner.core import Runner, run

__all__ = ["Runner", "run"]
