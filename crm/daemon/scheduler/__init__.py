"""Runs the policy engine in a worker process, and asks it. Read `requests` first."""
