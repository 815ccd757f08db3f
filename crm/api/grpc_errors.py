"""Convert refusals of the local API to errors of gRPC.

Every client gets a status code. The trailing metadata has all details.
"""

from collections.abc import Iterable
from typing import Any, Final

import grpc
from google.protobuf.message import DecodeError

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError, ErrorItem
from crm.api.proto import cluster_pb2 as pb

TRAILER: Final = "vigil-error-bin"
MAX_TRAILER_BYTES: Final = 6000
"""Maximum size of the details. Clients of gRPC accept 8 KiB of metadata by default."""
CODES: Final = {
    errors.BAD_REQUEST: grpc.StatusCode.INVALID_ARGUMENT,
    errors.INVALID: grpc.StatusCode.INVALID_ARGUMENT,
    errors.TOO_LARGE: grpc.StatusCode.RESOURCE_EXHAUSTED,
    errors.SLOW_CLIENT: grpc.StatusCode.RESOURCE_EXHAUSTED,
    errors.UNKNOWN_METHOD: grpc.StatusCode.UNIMPLEMENTED,
    errors.PERMISSION_DENIED: grpc.StatusCode.PERMISSION_DENIED,
    errors.NOT_FOUND: grpc.StatusCode.NOT_FOUND,
    errors.EXISTS: grpc.StatusCode.ALREADY_EXISTS,
    errors.CONFLICT: grpc.StatusCode.ABORTED,
    errors.NOT_APPLIED: grpc.StatusCode.ABORTED,
    errors.TIMEOUT: grpc.StatusCode.DEADLINE_EXCEEDED,
    errors.UNAVAILABLE: grpc.StatusCode.UNAVAILABLE,
    errors.SHUTTING_DOWN: grpc.StatusCode.UNAVAILABLE,
    errors.CANCELLED: grpc.StatusCode.CANCELLED,
    errors.INTERNAL: grpc.StatusCode.INTERNAL,
    errors.UNCERTAIN: grpc.StatusCode.UNKNOWN,
    errors.UNSAVED: grpc.StatusCode.DATA_LOSS,
}
"""Status codes of gRPC.

All other errors are FAILED_PRECONDITION: the state of the cluster does not permit the request.
"""


def code_of(error: ApiError) -> grpc.StatusCode:
    return CODES.get(error.code, grpc.StatusCode.FAILED_PRECONDITION)


def items(found: Iterable[ErrorItem]) -> list[pb.ErrorItem]:
    return [pb.ErrorItem(**item._asdict()) for item in found]


def trailer(error: ApiError) -> tuple[tuple[str, bytes], ...]:
    """Return the error as trailing metadata, with as many items as fit."""
    message = pb.Error(code=error.code, message=error.message[: MAX_TRAILER_BYTES // 8])
    for item in items(error.items):
        if message.ByteSize() + item.ByteSize() > MAX_TRAILER_BYTES:
            break
        message.items.append(item)
    return ((TRAILER, message.SerializeToString()),)


def from_trailer(metadata: Iterable[Any] | None) -> ApiError | None:
    """Return the gateway's refusal; None when the call failed for another reason."""
    for key, value in metadata or ():
        if key == TRAILER and isinstance(value, bytes):
            try:
                found = pb.Error.FromString(value)
            except DecodeError:
                return None
            parts = [
                ErrorItem(each.severity, each.code, each.element, each.message, each.attribute) for each in found.items
            ]
            return ApiError(found.code, found.message, parts)
    return None
