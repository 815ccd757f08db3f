"""The way from a check to a finding, a status and an alert. A layer imports only those above it in this list.

    remedy        the steps that a person should take
    row, codes    the table that says what each code of a finding means
    finding       one fault with its identity, and the verdict that follows from all of them
    checks        the conditions that the cluster keeps checking. They only report
    node_health   the probes of network and disks. They move services
    availability  the record of what was served, and its report
    status        makes the findings, and the status of the cluster
    alerts        tells people
    metrics       tells Prometheus
    self_check    checks this node's own files and daemons

Read `finding` first.
"""
