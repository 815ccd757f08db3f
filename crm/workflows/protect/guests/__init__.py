"""`crm protect` and `crm unprotect` for virtual machines and containers. Read `adopt` first.

A machine is one primitive. A container is a group with its address. As for units, each call reads the configuration,
asks the nodes, and does what is missing.

    request          what the user asks for
    hosts            asks the nodes
    host_comparison  compares their answers
    ways             chooses the way of live migrations
    resources        finds and writes the resources
    adopt            plans and carries out `crm protect`
    release          plans and carries out `crm unprotect`
"""
