"""Web console of a node (`vigil-console`). Read `app` first.

The process has no privileges. It sends requests to the daemon in the names of its users, as `vigil-gateway` does.
"""
