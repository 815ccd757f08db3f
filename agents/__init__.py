"""The base library, and all that runs on a node beside the daemons. A layer imports only those above it in this list.

    common     the base library of all four packages
    types      the public types of agents and operations
    sdk        helps to write an agent in Python
    checks     checks of a host that all workloads share
    runner     runs agents and systemd units for the daemon
    keeper     what the keepers of databases and mirrored folders share
    providers  the APIs of rented servers
    network    load balancers, routed addresses and VRRP
    storage    mirrored folders, DRBD and the lock manager
    services   systemd units, virtual machines, containers and small agents
    databases  PostgreSQL, MariaDB and the set-up of databases

Read `runner.core` first. The folders `ocf` and `alerts` have the scripts that the cluster calls.
"""

# Every process of Vigil loads this file, also in Python 3.9 (`agents.sdk`). So it imports nothing that takes time.
PACKAGES = ("agents", "messaging", "fencing", "crm")
