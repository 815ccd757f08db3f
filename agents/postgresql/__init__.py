"""ocf:vigil:PostgreSQL: a primary with standbys, of which only one with every acknowledged write is promoted.

Each instance has a background process, the keeper. The agent's actions only start it, ask it and end it.

| module | job |
|---|---|
| `record` | what the cluster stores about the copies. The policy engine reads it, too |
| `facts` | what a node notes on its disk, tells the others, and sees of its copy |
| `rules` | the safety protocol (sans-I/O). Read this first |
| `pace` | finds the standbys that keep up (sans-I/O) |
| `agent`, `parameters`, `verdict` | the OCF actions |
| `keeper`, `primary`, `instance`, `repairs` | the loop that carries the rules out, and its work in each role |
| `cluster` | the record and the node attributes, through the local API |
| `folder`, `settings`, `server`, `wire`, `account` | the data, their configuration, the server, SQL, and their user |
"""
