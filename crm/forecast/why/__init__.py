"""Explains why a resource runs or does not run on a node, and finds commands that help. Nothing is printed here.

Read `answer` first.

`answer.answer` returns what `crm why` prints. `proposals` finds the commands; none of them weakens a protection.
"""
