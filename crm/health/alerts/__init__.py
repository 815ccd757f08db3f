"""Decide which alert agent runs for which event and recipient, with which environment and in which order.

Read `core` first.

This package has no I/O.
"""
