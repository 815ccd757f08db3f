"""Carries files between two members: TLS, with rsync and sparse files inside it. Read `connection` first."""
