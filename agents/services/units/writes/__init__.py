"""Observes which files the units of the cluster write on this node. Read `observer` first.

    observer    takes the kernel's events, within a share of one processor
    disks       which file systems it watches
    writers     which unit a process belongs to, also after its end
    reads       which files in /etc they read
    ledger      what each unit has written, within limits
    places      the folder that stands for a written file
    layers      what a container has written outside its volumes
    backends    the units that run the scripts of a web server
    host_names  the files that an application has named after its host

The daemon runs this package as a process (`__main__`). The check of a unit judges its ledger
(`agents.services.units.state_folders`). docs/internals/decisions/0130-observed-writes.md has the reasons.
"""
