"""Makes the files of a service follow it: as mirrored folders (`mirror`), or on a volume (`drbd`).

Read `mirror.rules` first for folders, and `drbd.facts` for volumes. `dlm` is the lock manager for shared disks.
"""
