"""`crm protect` and `crm unprotect` for virtual machines and containers.

A machine is one primitive. A container is a group with its address. As for units, each call reads the configuration,
asks the nodes, and does what is missing.

    wish       what the user asks for
    hosts      asks the nodes
    judgement  compares their answers
    resources  finds and writes the resources
    taking     plans and carries out `crm protect`
    giving     plans and carries out `crm unprotect`
"""
