"""The decisions about fencing, and Vigil's own fence agents.

Read `core` first. `devices` and `topology` say which device can fence which node, `plan` puts them in order, and
`history` records the results. These modules have no I/O: `crm.daemon.fencing` runs the fence agents.

The fence agents do have I/O. They are `cloud/`, `plug/`, `poison/`, `libvirt_hosts` and the programs in `plugins/`.
"""
