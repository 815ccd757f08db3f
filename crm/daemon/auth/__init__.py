"""Decides who a client is, and what it may read and change. Read `access` first."""
