"""The public path of the dates and durations of a CIB (docs/reference/python.md)."""

from crm.cib.dates import *  # noqa: F403
