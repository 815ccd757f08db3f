"""The change-over from keepalived, node by node (docs/guide/keepalived.md). Read `speakers` first.

    agreement   compares Vigil's verdict with the running keepalived
    dump        what that says about itself
    folder      what the import writes for it
    process     keepalived on this machine
    speakers    VRRP in the cluster's configuration

`crm.shell.takeover.keepalived` puts the steps in order, and starts and stops Vigil. `agents.network.vrrp` has the
protocol.
"""
