"""Carries out everything that `fencing/` decides, with agents, other members and messaging. Read `requests` first."""
