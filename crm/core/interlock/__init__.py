"""Checks orders, and refuses those that could make a resource active twice. No I/O here. Read `table` first."""
