"""A node's part of `crm backup`. restic stores the data. Read `layout` first.

Nothing here knows which copy is current, or when a backup is due. `crm.workflows.backup` decides that.

| module | job |
|---|---|
| `layout` | what a backup is in the repository. That is a stored format |
| `repository`, `restic` | the place with its credentials, and the calls of the program |
| `retention` | which backups stay |
| `saving`, `moment` | make a backup. The second one finds what has changed while restic was reading |
| `fetching`, `trees` | restore a backup into a scratch folder, and bring it to its place |
| `comparison` | compares a restored tree with the present files |
| `kinds` | what differs between files, PostgreSQL, MariaDB and Redis |
| `images` | the images of Compose projects |
| `scratch` | the work folders, and programs that must not fill their disk |
| `readers` | ends a backup whose resource stops |
| `agent` | ocf:vigil:Backup, whose monitor begins the work that is due |
"""
