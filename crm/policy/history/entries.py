"""The public path of the entries of an operation history (docs/reference/python.md)."""

from crm.cib.history import *  # noqa: F403
