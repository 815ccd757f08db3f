"""Puts actions in order, and finds out which ones are needed and possible. Read `apply` first.

`internal` declares the orderings that follow from the kind of a resource, and `crm.policy.constraints.order` those of
the configuration. `apply` connects the actions. `propagate` then passes changes from action to action.
"""
