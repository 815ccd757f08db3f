"""The public path of the rules of a CIB (docs/reference/python.md)."""

from crm.cib.rules import *  # noqa: F403
