"""Implements the load balancer of `ocf:vigil:Director`. Read `model` first.

    model         a virtual service and its real servers, from the parameters
    checks        one check of one server
    server_state  decides which servers get connections (without I/O)
    ipvs          the table as commands for ipvsadm
    nft           the table as rules for nftables, for kernels without IPVS
    direct        those rules for direct routing
    ruleset       reads the rules back from the kernel
    kernel        runs these commands
    balancer      the process that runs while the resource is started
    report        its state file

To add a kind of check, add it to `checks.Kind` and to `checks.look`. If it needs a parameter, also add that to
`agents.network.director.agent.Director`, which has the parameters and actions of the agent.

The package uses only the standard library, because it is started without site packages.
"""
