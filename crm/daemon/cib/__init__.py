"""Connects this member's copy of the CIB with its disk and its clients. Read `replication` first."""
