"""What a node does for `crm protect --data`: ext4 on DRBD, with a service's folders mounted from it.

Read `facts` first.

facts        the values that client and node exchange
settings     the texts for DRBD and systemd
records      what this node has made for each volume
host         inspects this node
ports        tries the replication port
tunnel       keeps the encrypted way to the peer
disks        makes and removes the disk below DRBD
lineage      decides whether a copy that returns may have gone back in time; `arrival` collects its facts
file_system  checks ext4, and tries a write
local_disk   probes the disk below DRBD
jobs         runs long work in the background, with its progress
copying      copies and compares folders
content      the layout of a volume, and the ways in and out of it
maintenance  grows, compares and connects a volume that serves
naming       follows the rename of a node
owners       maps the ids of users
mounts       mounts and unmounts
agent        `ocf:vigil:Volume`
"""
