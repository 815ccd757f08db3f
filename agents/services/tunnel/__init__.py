"""Connects root on one member with a process on another one, through the cluster's own messages. Read `ends` first.

    ends      both ends of the connection, which is encrypted and needs no port
    shell     runs a command there, as ssh would
    __main__  the process on the other member

`crm.daemon.methods.tunnels` carries the bytes.
"""
