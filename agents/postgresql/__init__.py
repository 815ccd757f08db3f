"""ocf:vigil:PostgreSQL: a primary with standbys, of which only one with every acknowledged write is promoted.

Each instance has a background process, the keeper. The agent's actions only start it, ask it and end it.

| module | job |
|---|---|
| `record` | what the cluster stores about the copies. The policy engine reads it, too |
| `sight`, `shared` | what `crm database` reads about a copy, and the settings that it writes for all |
| `facts` | what a node notes on its disk, tells the others, and sees of its copy |
| `rules` | the safety protocol (sans-I/O). Read this first |
| `pace`, `replay` | find the standbys that keep up, and that replay what they confirm (sans-I/O) |
| `origins` | finds out who has made a copy writable, and how it has to start (sans-I/O) |
| `agent`, `parameters`, `verdict` | the OCF actions |
| `keeper`, `primary`, `instance` | the loop that carries the rules out, and its work in each role |
| `promotion`, `election`, `repairs`, `archive`, `logical`, `upkeep` | the keeper's other tasks |
| `checks` | HTTP for load balancers |
| `cluster` | the record and the node attributes, through the local API |
| `folder`, `settings`, `server`, `wire`, `account` | the data, their configuration, the server, SQL, and their user |
"""
