"""Heartbeats, membership, ordered messages and quorum. A layer imports only those above it in this list.

    errors, types  the public interface
    quorum         counts votes
    config         the settings as messaging uses them
    effects        the inputs and outputs of the core
    wire           frames, keys and messages
    client         the connection of crm to this daemon
    links          UDP, TCP and serial lines
    watchdog       resets a node that may not go on
    arbiter        the network arbiter, a process on a third machine
    tiebreak       decides even splits
    membership     the core of one node, without I/O
    daemon         connects the core with links, disk and clock
    corosync       the second backend

Read `membership.node` first: it passes each event to the parts.
"""
