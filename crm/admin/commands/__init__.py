"""Give each command of an operator one path, whichever client it comes from.

Theory of operation. A command is a value, such as `Move("web", "n2")`. It knows its defaults, words and verb.
`review(command, cluster)` tries it on a copy of the CIB, and returns the cluster's steps, the costs and the
problems. It cannot write.
`apply(command, cluster, accepted)` makes the change, unless it has a cost that was not accepted. The shell,
Pacemaker's tools, the console and the network API only parse, ask and print.

| module | content |
|---|---|
| `command` | what every command has; `Edit` for changes without a command of their own |
| `resources`, `switchover`, `nodes`, `cluster`, `values` | the commands |
| `forms`, `catalogue` | how a command is typed, and the list of all forms |
| `costs` | the kinds of costs, and the table of what each client does about them |
| `crm.forecast.review.problems` | the list of all checks of a configuration |
| `crm.forecast.review.command`, `crm.forecast.review.apply` | the two functions. Only `crm.forecast.review.command` loads the policy engine, which needs much memory |
"""
