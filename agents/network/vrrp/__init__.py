"""VRRP for the time in which some machines run keepalived and others Vigil (ocf:vigil:VRRP). Read `router` first.

Theory of operation. A speaker runs on each node, in a process of its own. It moves no address. It keeps one node
attribute, which says whether VRRP lets this node have the addresses, and location rules read that. It advertises only
while the kernel has the addresses. So a ban, a standby or a failed start lets the other router take over.

    settings  the agent's parameters as values
    packet    advertisements as bytes
    router    the state machine (sans-I/O)
    wire      the sockets
    handover  the request to hand the addresses over
    speaker   the process that connects these
"""
