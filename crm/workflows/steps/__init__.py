"""The steps that a daemon runs for a client: `table` lists them, and `orders` has their parameters.

Read `table` first.
"""
