"""Keeps checking what the set-ups have checked (sans-I/O). The results only become findings.

demands   which checks follow from the configuration
rounds    when each is due on this member, and its last result
asking    what follows from the answers that a service gives to a client
board     the results of all members, with their ages
"""
