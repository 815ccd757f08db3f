"""Reads and changes a cluster, for all clients. It asks no questions.

    manual    the installed manual and its search
    verbs     one function for each action of an operator
    editing   the configure language, and edits of a copy of the CIB
    commands  each command as a value that calls a verb

Read `verbs.target` first.
"""
