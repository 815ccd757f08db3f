"""The daemons of a node: `vigild` (`supervisor`) starts messaging and crm, and `node.assembly` is the crm.

The cores are modules without I/O that make all decisions, such as `crm.core.controller`. This package does what they ask,
with sockets, files and processes. `node.assembly` connects all parts. `executor.local` runs agents, `fencing/` fences, `cib.replication`
writes the CIB to disk, `executor.remotes` holds connections to remote nodes, and `scheduler.client` asks the policy engine.
`methods/` answers the local API.
"""
