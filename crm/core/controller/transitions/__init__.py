"""Executes one graph of the policy engine, within the limits of the nodes. Read `engine` first."""
