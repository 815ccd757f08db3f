"""Keeps the members' copies of the CIB equal, and on their disks. Read `replica` first."""
