"""What the agents for replicated databases share: only a copy with every acknowledged write is promoted.

Each instance has a background process, the keeper. The agent's actions only start it, ask it and end it.

| module | job |
|---|---|
| `agents.common.formats.replication_record` | what the cluster stores about the copies |
| `agents.common.formats.replica_status` | what `crm database` reads about a copy |
| `facts` | what a node notes on its disk, tells the others, and sees of its copy |
| `rules` | the safety protocol (sans-I/O). Read this first |
| `comparison` | finds a copy that was set back to a recent snapshot (sans-I/O) |
| `standby_lag` | finds the standbys that keep up (sans-I/O) |
| `actions`, `parameters` | the OCF actions. They read `agents.common.formats.monitor_result` |
| `loop`, `clock`, `decision_log` | the loop of every keeper, its time, and the reasons in its log |
| `answers`, `last_words` | when the server has last answered, and what it has logged since |
| `rest`, `alarms` | the rest of a keeper while nothing changes, and the events that end it |
| `database_keeper`, `background_repair`, `election` | the keeper's loop, its repairs, and the votes for a promotion |
| `promotion` | the order of a promotion, and of giving it back |
| `set_aside` | the place for former data, and the room for a copy |
| `http_checks` | HTTP for load balancers |
| `cluster` | the record and the node attributes, through the local API |
| `files`, `account` | the notes, and the owner of the data |

The words are PostgreSQL's. For MariaDB, WAL is the binary log, an LSN counts transactions, and there is one timeline.
"""
