"""The event log: records of what happened on a node, which lead from a cause to its consequences. No I/O here.

Read `causes` first.
"""
