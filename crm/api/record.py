"""The base of all typed messages between processes, with their one decoder."""

from typing import Any, Self

import msgspec

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError


class Record(msgspec.Struct, frozen=True):
    """A message between processes. The decoder ignores the fields of a later release."""

    @classmethod
    def decode(cls, sent: object, code: str = errors.INVALID) -> Self:
        """Return the record for JSON values. Raise ApiError, with the place of the first value that does not fit."""
        try:
            return msgspec.convert(sent, cls)
        except msgspec.ValidationError as error:
            raise ApiError(code, f"the message {cls.__name__} cannot be read: {error}") from None

    def changed(self, **fields: Any) -> Self:
        return msgspec.structs.replace(self, **fields)

    def to_json(self) -> dict[str, Any]:
        found: dict[str, Any] = msgspec.to_builtins(self)
        return found
