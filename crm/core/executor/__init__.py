"""The executor: runs the operations of this node's resources, and repeats monitors. No I/O here. Read `core` first.

`core` decides what runs next. `history` records the results for the policy engine. `crm.daemon.executor.local` runs the
agents.
"""
