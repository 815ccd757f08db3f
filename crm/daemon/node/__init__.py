"""Builds the crm of one node from its parts, and answers how the node is. Read `assembly` first."""
