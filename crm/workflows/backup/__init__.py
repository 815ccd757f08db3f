"""`crm backup`: decides what is saved, proven and restored, and on which node. `agents.backup` does the work.

Read `saving` first.

| module | runs in | job |
|---|---|---|
| `orders` | any client | asks the nodes for steps |
| `saving` | any client | backups, proofs and retention, with their records |
| `rounds` | the agent's process | does what is due |
| `setup` | shell | the plan of `crm backup setup` |
| `restoring` | any client | the plan of a restore, and the driver of its phases |
| `holds` | both | the phases and holds of a restore in the configuration |
| `site`, `steps`, `placing` | a node's step | that node's view of the cluster, its steps, and its part of a restore |
| `moving` | shell | the configuration for one new server |
"""
