"""Give each command of an operator one path, whichever client it comes from. Read `command` first.

Theory of operation. A command is a value, such as `Move("web", "n2")`. It knows its defaults, words and verb.
`crm.forecast.review` tries it on a copy of the CIB, and then applies it. The shell, Pacemaker's tools, the console and
the network API only parse, ask and print.

| module | content |
|---|---|
| `command` | what every command has; `Edit` for changes without a command of their own |
| `resources`, `switchover`, `nodes`, `cluster`, `values` | the commands |
| `forms`, `catalogue` | how a command is typed, and the list of all forms |
| `costs` | the kinds of costs, and the table of what each client does about them |
"""
