"""Vigil: a Pacemaker-style cluster resource manager.

The packages form four layers. docs/internals/architecture.md says what each one may import.

operators  shell, tools, client, lab; they use commands, editing, verbs, why, rehearsal, and the set-ups on the nodes
           (work, protect, wizards, fence_setup, drill, alone, keepalived)
daemons    daemon, remote, gateway, console; simulator runs the daemon in a made-up world
cores      cib, policy, controller, executor, interlock, attributes, conditions, fitness, health, alerts, events, api
below      the packages messaging, agents and fencing, beside this one
"""

__version__ = "0.5.0"
