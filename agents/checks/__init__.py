"""The conditions that a service demands of a machine. A set-up refuses by them, and the cluster keeps checking them.

Read `problem` first. The daemon runs this package as a process (`__main__`), which loads the module `checks` of each
workload. Such a module calls the inspection of its set-up, and leaves out what concerns only the moment of a set-up. It
also reads back what the set-up has arranged. No check changes a resource.

`crm.health.checks.required_checks` makes the `given` values of each check. The daemon adds `active` (the resource runs
here), `listens` (its ports on other nodes), `peers` (the other members), `notes` (the folder for `agents.checks.notes`)
and `round_s`. A unit also gets `observer` (`crm.daemon.observers.write_watch`).
"""
