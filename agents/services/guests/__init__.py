"""Virtual machines and containers on one host, for their agents and for `crm protect`. Read `machines` first.

programs     calls virsh and podman
domain       the state of a machine, also while libvirtd is down
definition   keeps libvirt's definition and the cluster's equal
migration    runs and watches a live migration; `migration_way` says how it is encrypted
machines     inspects a host for a machine; `containers` for a container; `storage` for their files
facts        the results of an inspection
"""
