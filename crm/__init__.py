"""Vigil: a Pacemaker-style cluster resource manager.

The packages are layers. Each imports only those above it in this list, and `agents`, `messaging` and `fencing`.

    config     vigil.toml, certificates, and what each release knows
    cib        the document with the configuration and the status
    api        the local API, and the messages of the network API
    client     the network API for programs
    policy     the policy engine
    core       the state machines of a member
    admin      reads and changes a cluster
    health     from a check to a finding, a status and an alert
    forecast   what would happen, and why
    workflows  procedures of several steps
    daemon     connects the cores with sockets, files and processes
    console    the web console
    shell      all command lines
    simulator  runs the daemons in a deterministic world

Read `policy.schedule` first. docs/internals/architecture.md has the picture.
"""

__version__ = "0.7.0"
