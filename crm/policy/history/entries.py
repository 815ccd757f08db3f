"""The former place of `crm.cib.history`."""

from crm.cib.history import PENDING

__all__ = ["PENDING"]
