"""The change-over from keepalived, node by node (docs/guide/keepalived.md).

    folder      what the import writes for it
    process     keepalived on this machine
    speakers    VRRP in the cluster's configuration

`crm.shell.takeover.keepalived` puts the steps in order, and starts and stops Vigil. `agents.vrrp` has the protocol.
"""
