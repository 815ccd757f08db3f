"""`crm protect --data`: moves the folders of a service onto DRBD, and back.

wish       what the user asks for
resources  finds and writes the resources. They also record how far a move has come
choices    judges the nodes' answers, and chooses source, room and link
nodes      lets the nodes run the steps of `agents.storage.drbd`
moving     what both directions share: the stop of the service for the last changes
subject    a service with its volume, and the proof
taking     plans `crm protect`
adding     plans it for further folders
giving     plans `crm unprotect`
upkeep     plans `crm data grow`, `compare`, `repair` and `keep`
replacing  plans `crm data replace`
"""
