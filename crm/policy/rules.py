"""The earlier import path of `crm.cib.rules`."""

from crm.cib.rules import Context, passes

__all__ = ["Context", "passes"]
