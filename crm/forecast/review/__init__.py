"""Judges a command or an edit before its commit: errors, advice, costs, and what the cluster would do.

Read `command` first. It tries a command on a copy of the CIB, and cannot write. `apply` makes the change, unless it has
a cost that was not accepted. `outcome` judges whether the change has reached its goal. `problems` lists all checks of a
configuration, and most other modules are one such check.
"""
