"""Runs the same files under Debian's keepalived and, imported, under Vigil, and gives both the same faults.

`scenarios` generates files and faults, `room` has the machines, and `comparison` judges. Neither system is asked what
it did: the addresses come from the kernel, and the scripts record their own runs. `gaps` measures with `client`.
"""
