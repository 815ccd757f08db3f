"""Finds the likely cause of a failed operation, in its output and on the machine. Read `hints` first."""
