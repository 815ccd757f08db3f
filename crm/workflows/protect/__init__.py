"""`crm protect` and `crm unprotect`, for shell and console. Read `adopt` first.

Theory of operation. A protected service is an ordinary group: its address, its units, its checks. Nothing else is
stored. Each call reads the configuration, asks the nodes, and does what is missing. So it can be repeated after an
interruption, and after edits by hand.

    request    what the user asks for; `options` says how a field describes its option
    command    has all options, and chooses the plan
    service    finds its resources in the configuration
    nodes      asks the nodes
    problems   judges their answers
    resources  writes the resources
    adopt      plans `crm protect`; `final_check` ends it
    release    plans `crm unprotect`
    needs      ties it to a database or another service
    folders    lets files follow a service
    compose    takes over a project of Docker Compose
    guests     does the same for virtual machines and containers
"""
