"""The earlier place of `crm.events.every_event`, for programs that import it."""

from __future__ import annotations

from crm.events.every_event import PAGE, gather

__all__ = ["PAGE", "gather"]
