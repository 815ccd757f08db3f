"""`crm_error`: explains the exit code of a command or an error code from a log."""

import errno
import os
import sys
from typing import Final

from crm.admin.verbs.xmltext import element
from crm.shell.tools import exits
from crm.shell.tools.command import Given, Table, run, usage

NAME: Final = "crm_error"
PURPOSE: Final = "display name or description of a Pacemaker error code"
TABLE: Final[Table] = (
    ("n", "name", "", "Show error's name with its description"),
    ("l", "list", "", "Show all known errors (the default without a code)"),
    ("X", "exit", "", "Interpret as exit code rather than legacy function return value"),
    ("r", "rc", "", "Interpret as return code rather than legacy function return value"),
)
_LEGACY: Final = {
    201: ("pcmk_err_generic", "Error"),
    202: ("pcmk_err_no_quorum", "Operation requires quorum"),
    203: ("pcmk_err_schema_validation", "Update does not conform to the configured schema"),
    204: ("pcmk_err_transform_failed", "Schema transform failed"),
    205: ("pcmk_err_old_data", "Update was older than existing configuration"),
    206: ("pcmk_err_diff_failed", "Application of update diff failed"),
    207: ("pcmk_err_diff_resync", "Application of update diff failed, requesting full refresh"),
    208: ("pcmk_err_cib_modified", "On-disk configuration was manually modified"),
    209: ("pcmk_err_cib_backup", "Could not archive previous configuration"),
    210: ("pcmk_err_cib_save", "Could not save new configuration to disk"),
    212: ("pcmk_err_cib_corrupt", "Could not parse on-disk configuration"),
    213: ("pcmk_err_multiple", "Resource active on multiple nodes"),
    214: ("pcmk_err_node_unknown", "Node not found"),
    215: ("pcmk_err_already", "Already in requested state"),
    216: ("pcmk_err_bad_nvpair", "Bad name/value pair given"),
    217: ("pcmk_err_unknown_format", "Unknown output format"),
}
"""Error codes of Pacemaker's older functions, in addition to the system's errors."""
_RETURNED: Final = {
    -1033: ("pcmk_rc_duplicate_id", "Two or more XML elements have the same ID"),
    -1032: ("pcmk_rc_unpack_error", "Unable to parse CIB XML"),
    -1031: ("pcmk_rc_invalid_transition", "Cluster simulation produced invalid transition"),
    -1030: ("pcmk_rc_graph_error", "Error writing graph file"),
    -1029: ("pcmk_rc_dot_error", "Error writing dot(1) file"),
    -1028: ("pcmk_rc_underflow", "Value too small to be stored in data type"),
    -1027: ("pcmk_rc_no_input", "Input file not available"),
    -1026: ("pcmk_rc_no_output", "Output message produced no output"),
    -1025: ("pcmk_rc_after_range", "Result occurs after given range"),
    -1024: ("pcmk_rc_within_range", "Result occurs within given range"),
    -1023: ("pcmk_rc_before_range", "Result occurs before given range"),
    -1022: ("pcmk_rc_undetermined", "Result undetermined"),
    -1021: ("pcmk_rc_op_unsatisfied", "Not applicable under current conditions"),
    -1020: ("pcmk_rc_ipc_pid_only", "IPC server process is active but not accepting connections"),
    -1019: ("pcmk_rc_ipc_unresponsive", "IPC server is unresponsive"),
    -1018: ("pcmk_rc_ipc_unauthorized", "IPC server is blocked by unauthorized process"),
    -1017: ("pcmk_rc_no_quorum", "Operation requires quorum"),
    -1016: ("pcmk_rc_schema_validation", "Update does not conform to the configured schema"),
    -1015: ("pcmk_rc_schema_unchanged", "Schema is already the latest available"),
    -1014: ("pcmk_rc_transform_failed", "Schema transform failed"),
    -1013: ("pcmk_rc_old_data", "Update was older than existing configuration"),
    -1012: ("pcmk_rc_diff_failed", "Application of update diff failed"),
    -1011: ("pcmk_rc_diff_resync", "Application of update diff failed, requesting full refresh"),
    -1010: ("pcmk_rc_cib_modified", "On-disk configuration was manually modified"),
    -1009: ("pcmk_rc_cib_backup", "Could not archive previous configuration"),
    -1008: ("pcmk_rc_cib_save", "Could not save new configuration to disk"),
    -1007: ("pcmk_rc_cib_corrupt", "Could not parse on-disk configuration"),
    -1006: ("pcmk_rc_multiple", "Resource active on multiple nodes"),
    -1005: ("pcmk_rc_node_unknown", "Node not found"),
    -1004: ("pcmk_rc_already", "Already in requested state"),
    -1003: ("pcmk_rc_bad_nvpair", "Bad name/value pair given"),
    -1002: ("pcmk_rc_unknown_format", "Unknown output format"),
    -1001: ("pcmk_rc_error", "Error"),
    0: ("pcmk_rc_ok", "OK"),
}
"""Return codes of Pacemaker's current functions."""
_OK: Final = ("pcmk_rc_ok", "OK")


def work(given: Given) -> int:
    table, unknown = _table(given)
    codes = [_number(word) for word in given.rest]
    listed = given.has("list") or not codes
    for code in sorted(table) if listed else codes:
        name, text = table.get(code if given.has("rc", "exit") else abs(code), ("Unknown", unknown.format(code)))
        if listed:
            print(f"{code:>5}: {name:<27} {text}" if given.has("name") else f"{code:>5}: {text}")
        else:
            print(f"{name} - {text}" if given.has("name") else text)
        fields = {"code": str(code), **({"name": name} if given.has("name") else {}), "description": text}
        given.answer(element("result-code", fields))
    return exits.OK


def _table(given: Given) -> tuple[dict[int, tuple[str, str]], str]:
    """Return names and descriptions by code, and the text for all other codes."""
    if given.has("exit"):
        return {code: (f"CRM_EX_{name}", text) for code, name, text in exits.TABLE}, "Unknown exit status"
    system = {code: (name, os.strerror(code)) for code, name in errno.errorcode.items()}
    own = _RETURNED if given.has("rc") else _LEGACY
    return {0: _OK, **system, **own}, "Unknown error {}"


def _number(word: str) -> int:
    try:
        return int(word)
    except ValueError:
        usage(f"{word!r} is no code, expected a number")


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
