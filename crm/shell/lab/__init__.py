"""Run clusters on one machine, with real nodes, a real network, a power switch, and faults on demand.

A lab is a folder and one process, the *keeper*, which simulates a machine room. The keeper owns the network of the
nodes, their power supplies, and the switch that fencing uses to cut the power. The host decides how well nodes can be
isolated (`crm.shell.lab.isolation`):

- `machine`: every node has its own network, PID, mount, UTS and IPC namespaces. Killing such a node is like killing a
  machine. This works as root, and without root if the kernel allows unprivileged user namespaces.
- `process`: every node is a tree of plain processes on loopback ports. The keeper relays the traffic between them, so
  that partitions are possible. The service has a port instead of a virtual IP.

Read in this order: `layout` (the files of a lab), `isolation`, `keeper` (the machine room), `machine` and `process`
(the two kinds of nodes), `node_init` (process 1 of a node), `disk` and `volatile_disk` (its disk), `quorum_disk`,
`docker_engine`, `provider` (rented servers), `cluster` (the functions of `crm lab`), `demo`.
"""
