"""The public path of the errors of the local API (docs/reference/python.md)."""

from agents.common.ipc.errors import *  # noqa: F403
