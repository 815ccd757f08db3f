"""ocf:vigil:Folders: keeps the folders of a service equal on the spare nodes.

The promoted instance is the source. Each spare connects to it and fetches, so no node can write to another one. rsync
puts files into a place beside the folder. The spare renames those that nobody has written meanwhile.

| module | job |
|---|---|
| `words` | what the cluster stores about the copies. The policy engine reads it, too |
| `rules` | which copy may serve, and which file may be replaced (sans-I/O). Read this first |
| `scope`, `tree`, `mounts` | the configured paths, their files, and their file systems |
| `journal` | the changes that the kernel reports |
| `ledger`, `copy` | what this node should have, and how its disk differs from that |
| `scan`, `edits` | find these differences fast, and say what has caused them |
| `witnesses`, `resting` | ask a node whose instance is stopped, and answer |
| `source`, `spare`, `fetching` | the two ends of a connection |
| `peers`, `merging` | the spares complete each other when the source has failed |
| `renames`, `lacks`, `outward` | content with a new name, files that fail, and data behind links |
| `stores`, `store_watch` | recognise the files that are rewritten in place |
| `link`, `rsync`, `rsh`, `holes` | TLS, and rsync and sparse files inside it |
| `placing`, `shelves` | change the files of a spare, and keep those that nobody else has |
| `rotations`, `jumps` | logs that a spare has rotated, and the clock of the bin |
| `kept`, `restoring`, `kept_step` | list, discard and restore the kept files, for `crm files` |
| `agent` | the parameters and the OCF actions |
| `keeper`, `cluster`, `service` | the background process, its view of the cluster, and of the application |
| `machine`, `evidence` | the keeper's threads, and the reasons in its log |
| `survey` | what `crm protect` asks a node |
"""
