"""The status of the cluster, most urgent first. Read `read` first.

`read` makes a `ClusterStatus` from a CIB and the daemon's report. `crm status` shows it, and the network API sends it.
"""
