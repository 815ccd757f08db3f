"""ocf:vigil:Folders: keeps the folders of a service equal on the spare nodes.

The promoted instance is the source. Each spare connects to it and fetches, so no node can write to another one. rsync
puts files into a place beside the folder. The spare renames those that nobody has written meanwhile.

| module | job |
|---|---|
| `agents.common.formats.mirror_attributes` | what the cluster stores about the copies |
| `rules` | which copy may serve, and which file may be replaced (sans-I/O). Read this first |
| `scope`, `tree`, `mounts` | the configured paths, their files, and their file systems |
| `journal` | the changes that the kernel reports |
| `ledger`, `local_copy` | what this node should have, and how its disk differs from that |
| `scan`, `local_edits` | find these differences fast, and say what has caused them |
| `stopped_peers`, `offline_scan` | ask a node whose instance is stopped, and answer |
| `source`, `spare`, `fetching` | the two ends of a connection |
| `peers`, `merging` | the spares complete each other when the source has failed |
| `renames`, `failed_files`, `external_links` | content with a new name, files that fail, and data behind links |
| `embedded_databases` | recognises stores: open files that are rewritten or appended to |
| `databases/` | carries all stores as they were at one instant |
| `scratch_files` | recognises logs, locks and temporary files |
| `transfer/` | TLS, and rsync and sparse files inside it |
| `file_writer`, `keeping`, `trash` | change the files of a spare, and keep those that nobody else has |
| `log_rotations`, `clock_jumps` | logs that a spare has rotated, and the clock of the bin |
| `kept_files`, `restoring`, `files_step` | list, discard and restore kept files, for `crm files` |
| `agent` | the parameters and the OCF actions |
| `keeper`, `cluster`, `service` | the background process, its view of the cluster, and of the application |
| `lookout` | what a resting keeper watches |
| `host`, `decision_log` | the keeper's threads, and the reasons in its log |
| `promoted` | tells other programs of which folders this node is the source |
| `inventory` | what `crm protect` asks a node |
"""
