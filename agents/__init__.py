"""Runs the agents of resources and fence devices, and reads their descriptions.

Read `runner` first. Each class of agents has a module for its conventions: `ocf`, `lsb`, `systemd`, `stonith`,
`heartbeat`. The agents that come with Vigil are in `ocf/`, `alerts/` and `shipped/`. `sdk/` helps to write new ones,
and `workbench/` tests them.
"""
