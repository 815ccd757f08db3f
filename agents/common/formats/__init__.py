"""The records that agents write and the cluster reads. Read `replication_record` first.

Members of different versions exchange these records, so a format may only grow.
"""
