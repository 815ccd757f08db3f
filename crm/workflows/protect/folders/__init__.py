"""`crm protect --folder`. The folders are a promotable clone of `ocf:vigil:Folders`, which the service follows.

Read `adopt` first.

request    what the user asks for
resources  finds and writes the clone and its constraints
inventory  asks the nodes what they have, and compares that
adopt      plans and carries out the change
"""
