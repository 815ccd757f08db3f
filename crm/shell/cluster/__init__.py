"""Commands of `crm cluster`: create a cluster, control this node's service, add and remove nodes, show links and
quorum.

Read `level` first.
"""
