"""`crm_verify`: checks a configuration and shows all its problems at once.

Errors make the exit code 78 (invalid configuration). Warnings are shown with -V. Notices need -VVV, because crmsh calls
this command with -VV, and prints them as errors.
"""

import sys
from pathlib import Path
from typing import Final

from crm.api.client import acting_user
from crm.shell.tools import exits
from crm.shell.tools.cluster import cib_file, connect, standard_input
from crm.shell.tools.command import Failure, Given, Table, run, usage
lazy from crm.cib import xml
lazy from crm.forecast.review import problems

NAME: Final = "crm_verify"
PURPOSE: Final = "check a configuration for errors"
TABLE: Final[Table] = (
    "Data sources:",
    ("L", "live-check", "", "Check the configuration used by the running cluster"),
    ("x", "xml-file", "FILE", "Check the configuration in the named file"),
    ("p", "xml-pipe", "", "Check the configuration piped in via stdin"),
    ("X", "xml-text", "XML", "Check the configuration in the supplied string"),
    "Additional options:",
    ("S", "save-xml", "FILE", "Save the verified XML to the named file (most useful with -L)"),
    ("q", "quiet", "", "Print nothing"),
)
_SHOWN_FROM: Final = {"error": 0, "warning": 1}
_EVERYTHING: Final = 3


def work(given: Given) -> int:
    text, source = _text(given)
    try:
        document = xml.parse_fragment(text, source=source)
    except xml.CibSyntaxError as error:
        raise Failure(f"Couldn't parse input: {error}", exits.DATAERR) from None
    if given.has("save-xml"):
        try:
            Path(given.text("save-xml")).write_text(xml.to_text(document), encoding="utf-8")
        except OSError as error:
            text = f"Could not write {given.text('save-xml')}: {error.strerror}"
            raise Failure(text, exits.CANTCREAT) from None
    verbose = len(given.values.get("verbose", ()))
    found = problems.of_configuration(document, problems.Use.CRM_VERIFY)
    wrong = any(each.severity == "error" for each in found)
    for each in found if not given.has("quiet") else ():
        if verbose >= _SHOWN_FROM.get(each.severity, _EVERYTHING):
            print(f"{each.severity}: {f'{source}:{each.line}: ' if each.line else ''}{each.text}", file=sys.stderr)
    if not wrong:
        return exits.OK
    raise Failure("" if given.has("quiet") else "Errors found during check: config not valid", exits.CONFIG)


def _text(given: Given) -> tuple[str | bytes, str]:
    if given.has("xml-text"):
        return given.text("xml-text"), "XML"
    if given.has("xml-pipe"):
        return standard_input(), "standard input"
    path = given.get("xml-file") or cib_file()
    if path is None and not given.has("live-check"):
        usage("No configuration source specified: use -L, -x, -p or -X")
    if path is None or (acting_user() and not given.has("xml-file")):
        return str(connect().call("cib.query")["xml"]), "live CIB"
    if path == "-":
        return standard_input(), "standard input"
    try:
        return xml.read(path), path
    except OSError as error:
        raise Failure(f"Couldn't read {path}: {error.strerror}", exits.NOINPUT) from None
    except xml.CibSyntaxError as error:
        raise Failure(f"Couldn't parse input: {error}", exits.DATAERR) from None


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv)


if __name__ == "__main__":
    sys.exit(main())
