"""What differs between the kinds of data. `base` has the interface, and `table` finds a subject's class.

Read `base` first.
"""
