"""Provide a function for each thing that an operator can do with a cluster. Read `target` first.

Theory of operation. These functions (verbs) work on a *target* (`crm.admin.verbs.target`): the live cluster, a CIB
file, a shadow, or a document in memory. All targets have the same methods. A verb returns values, and raises
`ApiError`s with a code (`crm.admin.verbs.problems`). It prints nothing, reads no options and asks no questions.
Pacemaker's commands, the shell and other clients all use the verbs, so that an action has the same result everywhere.
Only the target of the live cluster prints something: a warning if a change may be lost, because there is no quorum.

| module | verbs |
|---|---|
| `target` | open a target, read from it, change it in one step |
| `values` | parameters, meta-attributes and utilization of a resource |
| `lifecycle` | start, stop, promote, manage, restart, clean up, fail, wait, delete |
| `failures` | fail counts of a resource |
| `constraints.moves` | move, ban, clear |
| `resources` | places of resources, histories, reasons |
| `constraints.relations` | the constraints that decide where a resource runs |
| `nodes`, `renaming` | standby, maintenance, remove; rename |
| `attributes` | node attributes, cluster options, defaults |
| `maintenance` | maintenance of the cluster, a resource or a node |
| `tickets` | grant, revoke, standby, activate |
| `shadows` | copies of the CIB for trying changes |
| `agents`, `run_agent` | list and describe agents; run one by hand |
| `this_node` | the name of this machine, and the folders of its agents |
| `fence.fencing`, `fence.fence_devices` | check, test and history of fencing; mistakes in its devices |
| `quorum` | show the votes, and change them |
| `secrets` | parameters whose values are not in the CIB |
| `replicas.replication`, `replicas.data_loss` | how far standbys are behind, and switches that would lose data |
| `report` | collect everything that support needs |
| `edit_costs/` | the protection that an edit removes |
| `overview/` | the state of the cluster in the formats of `crm_mon` |

Agents run commands in each monitor, and these commands import `target`, `problems`, `values`, `attributes` and
`xmltext`. So these modules must not import anything that is slow to load.
"""
