"""Checks and tests the fencing of a cluster, and shows its history. Read `fencing` first."""
