"""The one procedure for work on the nodes. `plan` has the values, and `driver` carries them out. Read `plan` first.

`crm protect`, the wizards, `crm fencing setup` and `crm database` only make plans. Shell and console only show and ask.
"""
