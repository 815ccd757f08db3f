"""The second backend of messaging. It takes membership, order and quorum from an existing corosync. Read `core` first.

For crm, both backends look the same (`messaging.types`).
"""
