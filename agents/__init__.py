"""Runs the agents of resources and fence devices, and reads their descriptions.

Read `runner.core` first. Each class of agents has a module for its conventions: `runner.standards.ocf`, `runner.standards.lsb`, `runner.systemd.units`, `runner.standards.stonith`,
`runner.standards.heartbeat`. The folders have what runs on a node beside the daemon:

Vigil's agents    ocf, alerts, shipped, built_in; director, routing and vrrp for addresses; guests and volumes
keepers           postgresql, mariadb and folders each run beside a copy of data. replicated has their common rules
steps of set-ups  application and preparation, for `crm protect` and the wizards
checks, repairs   conditions, inspections, engines, upkeep
for authors       sdk helps to write an agent, and workbench tests it
"""
