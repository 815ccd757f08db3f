"""`crm protect --folder`. The folders are a promotable clone of `ocf:vigil:Folders`, which the service follows.

wish       what the user asks for
resources  finds and writes the clone and its constraints
stocks     asks the nodes what they have, and compares that
taking     plans and carries out the change
"""
