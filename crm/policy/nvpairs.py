"""The public path of the sets of names and values in a CIB (docs/reference/python.md)."""

from crm.cib.nvsets import *  # noqa: F403
