"""Finds out whether a member can give its services their network, their disks and new processes (sans-I/O).

Read `tracker` first.

| module | job |
|---|---|
| `requirements` | derives from the configuration what is to be probed |
| `routes` | remembers the routes of the services' interfaces, and tells which are lost |
| `tracker` | schedules the probes, and turns their outcomes and the other members' proofs into faults |

`crm.daemon.observers.node_health` runs the probes and publishes the faults. `crm.policy.unfit` decides what follows
from them.
"""
