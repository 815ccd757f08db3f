"""Exit codes of the Pacemaker-compatible commands: the documented CRM_EX_* values, and the exit code for each error of
the API.

Scripts and agents distinguish a missing object (105) from a missing connection (102). So each error of the local API
has its exit code here, in one place.
"""

lazy from typing import Final

from agents.common.ipc import errors
from crm.admin.verbs import problems

OK: Final = 0
ERROR: Final = 1
INVALID_PARAM: Final = 2
UNIMPLEMENTED: Final = 3
INSUFFICIENT_PRIV: Final = 4
USAGE: Final = 64
DATAERR: Final = 65
NOINPUT: Final = 66
NOHOST: Final = 68
UNAVAILABLE: Final = 69
SOFTWARE: Final = 70
CANTCREAT: Final = 73
IOERR: Final = 74
TEMPFAIL: Final = 75
CONFIG: Final = 78
DISCONNECT: Final = 102
OLD: Final = 103
NOSUCH: Final = 105
QUORUM: Final = 106
UNSAFE: Final = 107
EXISTS: Final = 108
MULTIPLE: Final = 109
UNSATISFIED: Final = 113
TIMEOUT: Final = 124

TABLE: Final = (
    (0, "OK", "OK"),
    (1, "ERROR", "Error occurred"),
    (2, "INVALID_PARAM", "Invalid parameter"),
    (3, "UNIMPLEMENT_FEATURE", "Unimplemented"),
    (4, "INSUFFICIENT_PRIV", "Insufficient privileges"),
    (5, "NOT_INSTALLED", "Not installed"),
    (6, "NOT_CONFIGURED", "Not configured"),
    (7, "NOT_RUNNING", "Not running"),
    (8, "PROMOTED", "Promoted"),
    (9, "FAILED_PROMOTED", "Failed in promoted role"),
    (64, "USAGE", "Incorrect usage"),
    (65, "DATAERR", "Invalid data given"),
    (66, "NOINPUT", "Input file not available"),
    (67, "NOUSER", "User does not exist"),
    (68, "NOHOST", "Host does not exist"),
    (69, "UNAVAILABLE", "Necessary service unavailable"),
    (70, "SOFTWARE", "Internal software bug"),
    (71, "OSERR", "Operating system error occurred"),
    (72, "OSFILE", "System file not available"),
    (73, "CANTCREAT", "Cannot create output file"),
    (74, "IOERR", "I/O error occurred"),
    (75, "TEMPFAIL", "Temporary failure, try again"),
    (76, "PROTOCOL", "Protocol violated"),
    (77, "NOPERM", "Insufficient privileges"),
    (78, "CONFIG", "Invalid configuration"),
    (100, "FATAL", "Fatal error occurred, will not respawn"),
    (101, "PANIC", "System panic required"),
    (102, "DISCONNECT", "Not connected"),
    (103, "OLD", "Update was older than existing configuration"),
    (104, "DIGEST", "Digest mismatch"),
    (105, "NOSUCH", "No such object"),
    (106, "QUORUM", "Quorum required"),
    (107, "UNSAFE", "Operation not safe"),
    (108, "EXISTS", "Requested item already exists"),
    (109, "MULTIPLE", "Multiple items match request"),
    (110, "EXPIRED", "Requested item has expired"),
    (111, "NOT_YET_IN_EFFECT", "Requested item is not yet in effect"),
    (112, "INDETERMINATE", "Could not determine status"),
    (113, "UNSATISFIED", "Not applicable under current conditions"),
    (124, "TIMEOUT", "Timeout occurred"),
    (190, "DEGRADED", "Service is active but might fail soon"),
    (191, "DEGRADED_PROMOTED", "Service is promoted but might fail soon"),
    (193, "NONE", "No exit status available"),
)
"""Each documented exit code with its name (after `CRM_EX_`) and its text."""
_WORDS: Final = {code: text for code, _, text in TABLE}

_OF_ERROR: Final = {
    errors.BAD_REQUEST: USAGE,
    errors.UNKNOWN_METHOD: UNIMPLEMENTED,
    errors.PERMISSION_DENIED: INSUFFICIENT_PRIV,
    errors.NOT_FOUND: NOSUCH,
    errors.EXISTS: EXISTS,
    errors.INVALID: CONFIG,
    errors.CONFLICT: OLD,
    errors.OLD_DATA: OLD,
    errors.REFUSED: UNSAFE,
    errors.NOT_APPLIED: TEMPFAIL,
    errors.UNCERTAIN: ERROR,
    errors.UNSAVED: IOERR,
    errors.NO_QUORUM: QUORUM,
    errors.TIMEOUT: TIMEOUT,
    errors.UNAVAILABLE: DISCONNECT,
    errors.SHUTTING_DOWN: DISCONNECT,
    errors.TOO_LARGE: DATAERR,
    errors.INTERNAL: SOFTWARE,
    problems.UNREADABLE: NOINPUT,
    problems.NO_CIB: DATAERR,
    problems.UNWRITABLE: IOERR,
    problems.SEVERAL: MULTIPLE,
    problems.UNSAFE: UNSAFE,
    problems.NOT_SO: NOSUCH,
    problems.UNSUPPORTED: UNIMPLEMENTED,
}


def of_error(code: str) -> int:
    """Return the exit code for an `ApiError`'s code; 1 for all others."""
    return _OF_ERROR.get(code, ERROR)


def words(code: int) -> str:
    """Return the text for an exit code."""
    return _WORDS.get(code, f"Unknown exit status {code}")
