"""Refuse a draft that loses data."""

from crm.api import errors
from crm.api.errors import ApiError


def agreed(lost: str) -> None:
    """Raise ApiError if a command would lose data and the user has not agreed. The error says where to agree."""
    if lost:
        raise ApiError(errors.CONFLICT, f"{lost} Nothing was changed: look at the plan again, and agree there")
