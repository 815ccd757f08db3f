"""`crm_diff`: compares two configurations and prints a patch for `cibadmin --patch`, or applies such a patch.

Exit codes: 0 when both are the same, 1 when they differ.
"""

import sys
from typing import Final

lazy from lxml.etree import _Element

from crm.cib import patchset, xml
from crm.shell.tools import exits
from crm.shell.tools.command import Failure, Given, Table, run, usage
lazy from crm.shell.tools.cluster import standard_input

NAME: Final = "crm_diff"
PURPOSE: Final = "compare two Pacemaker configurations, or apply such a difference as a patch"
TABLE: Final[Table] = (
    "Original XML:",
    ("o", "original", "FILE", "XML is contained in the named file (- for stdin)"),
    ("O", "original-string", "STRING", "XML is contained in the supplied string"),
    "Operation:",
    ("n", "new", "FILE", "Compare the original XML to the contents of the named file (- for stdin)"),
    ("N", "new-string", "STRING", "Compare the original XML with the contents of the supplied string"),
    ("p", "patch", "FILE", "Patch the original XML with the contents of the named file (- for stdin)"),
    "Additional Options:",
    ("c", "cib", "", "Compare/patch the inputs as a CIB (includes versions and a digest)"),
    ("u", "no-version", "", "Generate the difference without versions"),
    ("s", "stdin", "", ""),
    ("f", "filter", "", ""),
)
_VERSIONS: Final = ("admin_epoch", "epoch", "num_updates")


def work(given: Given) -> int:
    if given.has("cib") and given.has("no-version"):
        usage("-u/--no-version incompatible with -c/--cib")
    original = _read(given, "original", "original-string", "first")
    if given.has("patch"):
        patch = _read(given, "patch", "", "second")
        try:
            print(xml.to_text(patchset.apply(patch, original)), end="")
        except patchset.PatchError as error:
            raise Failure(f"Could not apply patch: {error}", exits.OLD if error.stale else exits.DATAERR) from None
        return exits.OK
    found = patchset.diff(original, _read(given, "new", "new-string", "second"))
    if not given.has("cib"):
        found.attrib.pop("digest", "")
    if given.has("no-version"):
        _leave_out_versions(found)
    if found.find("change") is None:
        return exits.OK
    print(xml.to_text(found), end="")
    return exits.ERROR


def _read(given: Given, file: str, text: str, which: str) -> _Element:
    path = given.get(file)
    try:
        if path is None:
            return xml.parse_fragment(given.text(text))
        if path == "-":
            return xml.parse_fragment(standard_input(), source="standard input")
        return xml.parse_fragment(xml.read(path), source=path)
    except (OSError, xml.CibSyntaxError) as error:
        reason = error.strerror if isinstance(error, OSError) else str(error)
        raise Failure(f"Could not parse the {which} XML fragment: {reason}", exits.DATAERR) from None


def _leave_out_versions(patch: _Element) -> None:
    """Remove the versions from a patch, so that it fits any version of the configuration."""
    for version in patch.findall("version"):
        patch.remove(version)
    for change in patch.findall("change"):
        if change.get("operation") != "modify" or change.get("path") != "/cib":
            continue
        changes, result = change.find("change-list"), change.find("change-result/cib")
        for each in list(changes) if changes is not None else ():
            if each.get("name") in _VERSIONS and changes is not None:
                changes.remove(each)
        for name in _VERSIONS if result is not None else ():
            if result is not None:
                result.attrib.pop(name, "")
        if changes is None or not len(changes):
            patch.remove(change)


def main(argv: list[str] | None = None) -> int:
    return run(NAME, PURPOSE, TABLE, work, argv, quoted=True)


if __name__ == "__main__":
    sys.exit(main())
