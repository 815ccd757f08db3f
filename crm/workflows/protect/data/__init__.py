"""`crm protect --data`: moves the folders of a service onto DRBD, and back. Read `adopt` first.

request         what the user asks for
resources       finds and writes the resources. They also record how far a move has come
choices         judges the nodes' answers, and chooses source, room and link
nodes           lets the nodes run the steps of `agents.storage.drbd`
ways            tries and opens the way between the nodes: a tunnel, or a trusted network
rewiring        gives a volume that serves another way
moving          what both directions share: the stop of the service for the last changes
service_volume  a service with its volume, and the proof
adopt           plans `crm protect`
adding          plans it for further folders
dropping        moves the folders of one unit off a volume
renaming        says why a node with a volume keeps its name
release         plans `crm unprotect`
maintenance     plans `crm data grow`, `compare`, `repair` and `keep`
rescue          plans the ways back from the loss of a node, and from a damaged file system
replacing       plans `crm data replace`
"""
