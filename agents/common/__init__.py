"""The base library. All other packages may import it, and it imports none of them.

    process  logs, threads, child programs and priority
    linux    system calls, durable files, mounts and devices
    net      addresses, ARP and requests to a service
    formats  the records that agents write and the cluster reads
    ipc      the client of the local API
    shell    the libraries of the agents that are shell scripts

Read `known_agents` first. Agents start without site packages, so this package uses only the standard library.
"""
