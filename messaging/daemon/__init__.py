"""Connects the core of a node with its links, its disk, its clock and its crm. Read `main` first."""
