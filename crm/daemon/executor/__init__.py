"""Runs the operations of this node, and holds the connections to remote nodes. Read `local` first."""
