"""What the agents for replicated databases share: only a copy with every acknowledged write is promoted.

Each instance has a background process, the keeper. The agent's actions only start it, ask it and end it.

| module | job |
|---|---|
| `record` | what the cluster stores about the copies. The policy engine reads it, too |
| `sight` | what `crm database` reads about a copy |
| `facts` | what a node notes on its disk, tells the others, and sees of its copy |
| `rules` | the safety protocol (sans-I/O). Read this first |
| `pace` | finds the standbys that keep up (sans-I/O) |
| `actions`, `given` | the OCF actions. They read `agents.verdict` |
| `loop`, `clock`, `evidence` | the loop of every keeper, its time, and the reasons in its log |
| `keeping`, `background`, `election` | the keeper's loop, its repairs, and the votes for a promotion |
| `promotion` | the order of a promotion, and of giving it back |
| `aside`, `complaints` | the place for former data and the room for a copy; the first error of a tool |
| `checks` | HTTP for load balancers |
| `cluster` | the record and the node attributes, through the local API |
| `files`, `account` | the notes, and the owner of the data |

The words are PostgreSQL's. For MariaDB, WAL is the binary log, an LSN counts transactions, and there is one timeline.
"""
