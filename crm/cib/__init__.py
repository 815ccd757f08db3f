"""The CIB: Pacemaker's document with the configuration and the status of the cluster. Read `xml` first.

- `xml` reads and writes the document.
- `model`, `values`, `options`, `validation.checks` and `validation.verify` define and check valid configurations.
- `schema` and `upgrades` convert old syntax.
- `editor`, `operations`, `acl`, `nvpairs` and `patchset` change the document.
- `replication.wire`, `replication.replica` and `replication.lineage` keep the members' copies equal.
- `history` reads the operations in the status section, and `states` says where a resource may be active.
- `replication.store` saves the document to disk, and `replication.record_changes` tells the records of agents from the
  configuration.
"""
