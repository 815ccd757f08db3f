"""Creates the actions that lead from the current state to the assigned one. Read `plan` first.

`plan` collects them. `leaf` has start, stop, promote and demote of a primitive. Each other module creates one kind of
action, such as probes or fencing.
"""
