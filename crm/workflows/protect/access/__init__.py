"""Leads clients to a service without an address that moves: `crm protect --probe-port` and `--dns-name`.

Read `resources` first: it finds and writes the primitives. `request` has what the user asks for, and `adopt` the plan.
"""
