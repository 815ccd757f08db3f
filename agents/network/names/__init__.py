"""ocf:vigil:DNSName: a DNS name that leads to the node that serves, where no address can move.

Read `rules` first.

Theory of operation. The agent only starts and stops a keeper, so no action of the cluster depends on DNS. The keeper
writes the record, asks all authoritative servers, and repairs. Only it ever changes the record. It ends with its
resource, and a lost node is fenced first. So two nodes never write against each other.

| module | job |
|---|---|
| `settings` | the parameters and key files; standard library only |
| `agent` | start, stop and monitor; standard library only |
| `rules` | when to update, and what the answers mean; no I/O |
| `servers` | questions and signed updates, with dnspython |
| `keeper` | the background process |
| `checks`, `__main__` | whether a node could move the name: for the rounds of checks, and for the set-up |
"""
