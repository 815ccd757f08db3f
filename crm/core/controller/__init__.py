"""The controller of each node: joins views, records results, and directs the cluster when it is the DC. No I/O here.

Read `core` first: it gets every event. `joining`, `join_rules` and `election` bring the members of a view together.
`unrecorded_members`, `last_member` and `held_remotes` keep what a member knows when a view or a CIB is replaced.
`dc` is the DC's part: it asks for decisions, and `transitions.engine` walks through the resulting graph. `status` and
`membership` change the status section of the CIB. `messages` and `effects` are what the controller sends to others and
to its daemon.
"""
