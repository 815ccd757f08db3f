"""`crm protect --data`: moves the folders of a service onto DRBD, and back.

wish       what the user asks for
resources  finds and writes the resources. They also record how far a move has come
choices    judges the nodes' answers, and chooses source, room and link
nodes      lets the nodes run the steps of `agents.volumes`
moving     what both directions share: the stop of the service for the last changes
taking     plans `crm protect`
giving     plans `crm unprotect`
"""
