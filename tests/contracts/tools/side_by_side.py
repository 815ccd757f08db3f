"""Runs one command line with Debian's Pacemaker and with Vigil, from the same files, and says what differs.

Pacemaker's tools are black boxes. Vigil's run in this process. Both work in the same folder, one after the other, with
`CIB_file=cib.xml`. No call needs a daemon. A file `NAME.calls` has these lines:

    = small.xml                     start again, with this file as cib.xml
    [NAME=VALUE] COMMAND [< FILE]   a call. Its changes are undone afterwards
    + COMMAND [> FILE]              the same, but the next calls begin with the files that Pacemaker has left
    ! COMMAND                       as `+`, but only Pacemaker runs it, to prepare the next calls
    COMMAND  ## ROW                 a call that differs as this row of docs/reference/tools.md says

Compared are the exit code, the effect on all files, printed XML, and the text of a query that succeeds. Messages about
errors and changes are for people, and are not compared.
"""

import contextlib
import difflib
import io
import os
import re
import shlex
import subprocess
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from importlib import import_module
from pathlib import Path
from unittest import mock

from lxml import etree

HERE = Path(__file__).parent
PACEMAKER = Path("/usr/sbin")
Files = Mapping[str, bytes]

BOOKKEEPING = frozenset(
    {
        *("epoch", "num_updates", "cib-last-written", "update-origin", "update-client", "update-user"),
        *("crm_feature_set", "crm-debug-origin", "request", "execution-date"),
    }
)
"""Attributes that say which program has written something, when, and in how many steps."""
OF_A_RESULT = ("id", "operation", "interval", "rc-code", "op-status")
"""The attributes of a simulated operation that have a meaning. The others number and date it."""
UNORDERED = ("status", "node_state", "lrm_resources", "lrm_resource", "tickets", "overrides")
"""Elements in which the order of the children has no meaning."""
_TIME = re.compile(r"\w{3} \w{3} [ \d]\d \d\d:\d\d:\d\d \d{4}|\d{4}-\d\d-\d\d \d\d:\d\d:\d\d|\b\d{10}\b")
RECENT_S = 86_400


@dataclass(frozen=True)
class Call:
    line: str
    row: str
    environment: Mapping[str, str]
    words: tuple[str, ...]
    reads: str
    writes: str

    @classmethod
    def parse(cls, text: str) -> Call:
        line, _, row = (part.strip() for part in text.lstrip("+! ").partition("##"))
        words, environment, redirected = shlex.split(line), {}, {}
        while "=" in words[0]:
            name, _, environment[name] = words.pop(0).partition("=")
        while words[-2:-1] in (["<"], [">"]):
            *words, sign, redirected[sign] = words
        return cls(line, row, environment, tuple(words), redirected.get("<", ""), redirected.get(">", ""))


@dataclass(frozen=True)
class Outcome:
    code: int
    out: str
    err: str
    files: Files


def lines_of(path: Path) -> list[str]:
    return [line for line in path.read_text().splitlines() if line and not line.startswith("#")]


def calls_of(path: Path) -> list[Call]:
    return [Call.parse(line) for line in lines_of(path) if line[0] not in "=!"]


def play(path: Path, folder: Path) -> Iterator[tuple[Call, dict[str, str]]]:
    """Yield each call of a file with its differences: their kinds, as the manual names them, and their details."""
    files: Files = {}
    for line in lines_of(path):
        if line[0] == "=":
            files = {"cib.xml": (HERE / line[1:].strip()).read_bytes()}
            continue
        call = Call.parse(line)
        theirs = run_pacemaker(call, files, folder)
        if line[0] == "!":
            assert theirs.code == 0, f"{line}: {theirs.err}"
        else:
            yield call, differences(files, theirs, run_vigil(call, files, folder))
        if line[0] in "+!":
            files = {**theirs.files, **({call.writes: theirs.out.encode()} if call.writes else {})}


# --- running ----------------------------------------------------------------------------------------------------------


def run_pacemaker(call: Call, files: Files, folder: Path) -> Outcome:
    environment = _prepare(call, files, folder)
    command, given = [str(PACEMAKER / call.words[0]), *call.words[1:]], files.get(call.reads, b"")
    ran = subprocess.run(
        command, env=environment, cwd=folder, input=given, capture_output=True, timeout=120, check=False
    )
    return Outcome(ran.returncode, ran.stdout.decode(), ran.stderr.decode(errors="replace"), _files(folder))


def run_vigil(call: Call, files: Files, folder: Path) -> Outcome:
    environment, out, err = _prepare(call, files, folder), io.StringIO(), io.StringIO()
    main = import_module(f"crm.shell.tools.{call.words[0]}").main
    try:
        with (
            io.TextIOWrapper(io.BytesIO(files.get(call.reads, b""))) as given,
            mock.patch.dict(os.environ, environment, clear=True),
            mock.patch.multiple("sys", stdin=given, stdout=out, stderr=err),
            contextlib.chdir(folder),
        ):
            time.tzset()
            code = main(list(call.words[1:]))
    except SystemExit as end:
        code = int(end.code or 0)
    finally:
        time.tzset()
    return Outcome(code, out.getvalue(), err.getvalue(), _files(folder))


def _prepare(call: Call, files: Files, folder: Path) -> dict[str, str]:
    """Leave exactly these files in the folder, and return the environment of the call."""
    for path in filter(Path.is_file, folder.iterdir()):
        path.unlink()
    for name, content in files.items():
        (folder / name).write_bytes(content)
    # Some of Pacemaker's commands are scripts that call others. They must not find Vigil's.
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C", "TZ": "UTC", "CIB_file": "cib.xml"}
    environment |= dict.fromkeys(("CIB_shadow_dir", "VIGIL_RUN_DIR", "HOME"), str(folder))
    return {name: value for name, value in {**environment, **call.environment}.items() if value}


def _files(folder: Path) -> Files:
    """Return the files of the folder, without Vigil's note of what a shadow was copied from."""
    found = (path for path in sorted(folder.iterdir()) if path.is_file() and "base" not in path.name)
    return {path.name: path.read_bytes() for path in found}


# --- comparing --------------------------------------------------------------------------------------------------------


def differences(before: Files, theirs: Outcome, ours: Outcome) -> dict[str, str]:
    found = {}
    effect = _state(theirs.files)
    if changes := _changes(effect, _state(ours.files)):
        found["effect"] = changes
    if theirs.code != ours.code:
        return {f"{ours.code} for {theirs.code}": f"- {theirs.err[-300:]}\n+ {ours.err[-300:]}", **found}
    if (document := _xml(theirs.out)) is not None:
        found["XML"] = _changes(document, _xml(ours.out) or _text(ours.out))
    elif theirs.code == 0 and effect == _state(before):
        found["text"] = _changes(_text(theirs.out), _text(ours.out))
    return {kind: details for kind, details in found.items() if details}


def _changes(theirs: list[str], ours: list[str]) -> str:
    return "\n".join(line for line in list(difflib.unified_diff(theirs, ours, n=0))[2:] if line[0] != "@")


def _state(files: Files) -> list[str]:
    texts = {name: content.decode() for name, content in sorted(files.items())}
    return [line for name, text in texts.items() for line in (name, *(_xml(text) or _text(text)))]


def _text(text: str) -> list[str]:
    return [_TIME.sub(_timeless, line.rstrip()) for line in text.splitlines() if line.strip()]


def _timeless(match: re.Match[str]) -> str:
    """Replace a time that comes from the clock. The two programs do not run in the same second."""
    text = match[0]
    form = "%Y-%m-%d %H:%M:%S" if "-" in text else "%a %b %d %H:%M:%S %Y"
    seconds = int(text) if text.isdigit() else time.mktime(time.strptime(text, form))
    return "NOW" if abs(seconds - time.time()) < RECENT_S else text


def _xml(text: str) -> list[str] | None:
    try:
        return list(_element(etree.fromstring(text.encode())))
    except etree.XMLSyntaxError:
        return None


def _element(element: etree._Element) -> Iterator[str]:
    """Yield an element in a form that does not depend on white space or on the order of attributes."""
    names = OF_A_RESULT if element.tag == "lrm_rsc_op" else sorted(set(map(str, element.attrib)) - BOOKKEEPING)
    yield from _text(" ".join((f"<{element.tag}", *(f"{name}={element.get(name)!r}" for name in names))))
    inside = (element.text or "").strip()
    yield from (_xml(inside) or _text(inside)) if inside else ()
    children = [list(_element(child)) for child in element.iterchildren("*") if child.tag != "errors"]
    if element.tag in ("group", "clone", "primitive"):  # Their sets of values may be before or after their members.
        children.sort(key=lambda lines: lines[0].split()[0])
    for child in sorted(children) if element.tag in UNORDERED else children:
        yield from (f" {line}" for line in child)
