"""Asks the conditions of the set-ups again, for resources that the cluster runs. Nothing here changes a resource.

Each module calls the inspection of its set-up, and leaves out what concerns only the moment of a set-up. It also reads
back what the set-up has arranged. `crm.conditions.demands` makes the `given` values of each check. The daemon adds
`active` (the resource runs here), `listens` (its ports on other nodes) `peers` (the other members), `notes`
(the folder for `agents.conditions.notes`) and `round_s`.
"""
