"""Puts back in place what another manager of the machine has taken from a running resource. Read `core` first.

A network manager removes addresses, a firewall deletes the rules of containers, and a package stops its unit. None of
that is a fault of the service. A recovery would restart all that stands behind it, or start a half-installed program.

    core            decides which monitor gets which care
    repair_context  what a repair may do, and the record of repairs
    addresses       addresses and routes
    packages        units whose package is being installed
    containers      the containers of a unit
    firewall_rules  the packet rules of containers

A repair runs inside a recurring monitor. So it never runs beside another operation of its resource, nor after a stop.
"""
