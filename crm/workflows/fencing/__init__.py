"""Sets up fencing, for `crm fencing setup` and the console. Read `planning` first.

`survey` asks the machines and says which `ways` can work. `planning` checks a `Request`, and changes nothing. `work`
carries the plan out: it prepares the machines, tests them, and commits last. So the cluster never relies on something
that has failed its test, and an interrupted set-up can be repeated. `machine` is the part that runs on each node.
`devices`, `rented` and `watchdogs` plan the three kinds of ways.
"""
