"""Shipped agents that are written with `agents.sdk`. The cluster finds them by the files in `agents/ocf`."""
