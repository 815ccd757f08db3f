"""Says what a finding is, and what each code means (sans-I/O). `crm.health.status` makes the findings.

row       the columns of the table
codes     the codes, and the table with one row for each
finding   one fault with its identity, and the verdict that follows from all of them
"""
