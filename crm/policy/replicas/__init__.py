"""Knows the copies of replicated data: what each one has, and which of them may become the primary.

Read `copies` first.

| module | job |
|---|---|
| `records` | translates what the agents record about their standbys |
| `drbd_bans` | reads the constraints with which DRBD keeps old data from being promoted |
| `drbd_states` | translates what DRBD itself says about a copy |
| `keepers` | reads the record and the attributes of `ocf:vigil:PostgreSQL` and `ocf:vigil:MariaDB` |
| `folders` | does the same for `ocf:vigil:Folders` |
| `copies` | judges the copy on each node, from all of this |
| `lifetime` | ends a record with its resource |
| `holds` | finds the copies that no preference may promote |
| `bars` | finds the copies that are known to be behind, which no score may promote |
| `elections` | gives forecasts the promotion scores that agents will set |
"""
