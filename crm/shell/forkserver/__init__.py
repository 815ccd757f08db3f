"""Starts commands quickly, in a process that has their modules loaded already (docs/internals/decisions/0014).

Read `client` first.
"""
