"""The daemons of a node. They do what the cores decide, with sockets, files and processes.

    base        clocks, tasks, settings, and the connection to the other members
    auth        access control and logins
    cib         writes the CIB to the disk
    scheduler   the policy worker and its client
    executor    runs agents, and holds the connections to remote nodes
    controller  performs the effects of the controller
    fencing     runs fence agents
    node        builds the crm from these parts
    methods     answers the local API
    observers   event log, checks, alerts and metrics
    remote      `vigil-remote`
    gateway     `vigil-gateway`
    supervisor  `vigild`, which starts messaging and the crm (`main`)

Read `node.assembly` first.
"""
