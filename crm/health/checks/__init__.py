"""Keeps checking what the set-ups have checked (sans-I/O). The results only become findings.

Read `required_checks` first.

required_checks  which checks follow from the configuration
check_schedule   when each is due on this member, and its last result
client_answers   what follows from the answers that a service gives to a client
member_results   the results of all members, with their ages
"""
