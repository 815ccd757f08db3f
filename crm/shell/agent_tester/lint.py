"""Implements `crm ra lint`: checks an agent without running anything except its meta-data.

Theory of operation. There are three checks. The first is for the file: permissions, line ends, syntax. The second is
for the text: commands that work for the author but fail in a cluster. The third compares the description with the text.
A parameter that has different spellings in the meta-data and in the code has no effect.
"""

import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from lxml import etree

from agents.common.durations import milliseconds
from agents.common.foreign_text import command_line
from agents.common.process import programs
from agents.runner.metadata import AgentMetadata
from crm.shell.agent_tester.report import Finding, Verdict

_SHELL: Final = re.compile(rb"#!\s*/(?:usr/)?bin/(?:env\s+)?(sh|dash|bash|ksh)\b")
_USED: Final = re.compile(r"OCF_RESKEY_(?!CRM_meta_)([A-Za-z0-9_]+)")
_TYPES: Final = frozenset(("string", "integer", "boolean", "second", "select", "percentage", "port", "time", "timeout"))
_NEEDED: Final = ("start", "stop", "monitor", "meta-data")
_IMPLIED: Final = frozenset(("crm_feature_set", "trace_ra", "trace_file", "trace_dir"))

_BASHISMS: Final = (
    (re.compile(r"(?:^|[;&|]\s*|\bif |\bwhile )\[\[ "), "[[ ... ]]"),
    (re.compile(r"\[ [^]]*[^=!<>]== "), "== in [ ]; = does it"),
    (re.compile(r"^\s*function\s+\w+"), "the word function"),
    (re.compile(r"<<<"), "<<<"),
    (re.compile(r"&>"), "&>; >file 2>&1 does it"),
    (re.compile(r"^\s*\w+=\("), "arrays"),
)
"""Patterns for syntax that bash has and sh does not."""
KILLS_BY_NAME: Final = re.compile(r"\b(?:killall|pkill)\b|\bkill\b.*\b(?:pidof|pgrep)\b|\bxargs\b.*\bkill\b")
_RISKS: Final = (
    (
        KILLS_BY_NAME,
        "it ends processes by name, those of other resources too",
        "keep the pid, and end that",
    ),
    (
        re.compile(r"(?<![\w$}/])/usr/s?bin/(?:crm_\w+|attrd_updater|cibadmin)\b"),
        "it calls a command of the cluster by a fixed path",
        "call it by its name, or by $HA_SBIN_DIR: PATH begins with this cluster's commands",
    ),
    (
        re.compile(r"(?:pid|lock|state)\w*=[\"']?/tmp/", re.IGNORECASE),
        "its state is in /tmp, where anybody can write and which survives a reboot",
        "use $HA_RSCTMP",
    ),
    (
        re.compile(r"\bexit\s+-\d|\bexit\s+(?!190\b|191\b)\d{2,}\b"),
        "it ends with a code that the standard does not have",
        "use 0 to 9",
    ),
)


def look(path: Path) -> list[Finding]:
    """Check the text of the agent. Nothing is run."""
    try:
        data = path.read_bytes()
    except OSError as error:
        return [_broken("file", "the agent can be read", str(error.strerror), "name an agent's file")]
    found = list(_file(path, data))
    if not any(finding.rule == "text" for finding in found):
        found += _text(path, data)
    return found or [Finding("file", "the file is in order", Verdict.HOLDS)]


def uses(text: str, pattern: re.Pattern[str]) -> bool:
    """Return whether the code of an agent has a pattern."""
    return any(pattern.search(line) for _, line in _code(text))


def _file(path: Path, data: bytes) -> Iterator[Finding]:
    if not os.access(path, os.X_OK):
        yield _broken(
            "executable", "it can be executed", f"{path} has no right x", command_line(("chmod", "755", path))
        )
    if data.startswith(b"\xef\xbb\xbf"):
        yield _broken("bom", "it begins with #!", "a byte order mark before it", "save it as UTF-8 without BOM")
    elif b"\r\n" in data[:4096]:
        yield _broken("line-ends", "its lines end as on Unix", "CR LF", f"sed -i 's/\\r$//' {path}")
    elif not data.startswith((b"#!", b"\x7fELF")):
        yield _broken("interpreter", "it names its interpreter", "no #! at the beginning", "begin with #!/bin/sh")
    if not data.startswith(b"\x7fELF") and b"\0" in data:
        yield _broken("text", "it is a text", "it has bytes that no text has", "")


def _text(path: Path, data: bytes) -> Iterator[Finding]:
    if data.startswith(b"\x7fELF"):
        return
    shell = _SHELL.match(data)
    text = data.decode("utf-8", "replace")
    in_python = b"agents" in data[:400] and b'"exec"' in data[:100]
    if shell is not None and not in_python:
        name = shell.group(1).decode()
        program = shutil.which(name) or "/bin/sh"
        checked = programs.try_run((program, "-n", path))
        if checked.returncode != 0:
            said = (checked.stderr.strip().splitlines() or ["it is not understood"])[0]
            yield _broken("syntax", f"{name} understands it", said, "")
        if name in ("sh", "dash"):
            yield from _each_line(text, _BASHISMS)
    elif in_python or b"python" in data[:100]:
        try:
            compile(text, str(path), "exec")
        except SyntaxError as error:
            yield _broken("syntax", "Python understands it", f"line {error.lineno}: {error.msg}", "")
    for pattern, seen, mend in _RISKS:
        for number, line in _code(text):
            if pattern.search(line):
                yield _warning("risk", f"line {number}: {line.strip()[:60]}", seen, mend)
                break


def _each_line(text: str, patterns: tuple[tuple[re.Pattern[str], str], ...]) -> Iterator[Finding]:
    for pattern, what in patterns:
        for number, line in _code(text):
            if pattern.search(line):
                yield _warning(
                    "bashism", f"line {number}: {line.strip()[:60]}", f"sh may not know {what}", "#!/bin/bash"
                )
                break


def _code(text: str) -> Iterator[tuple[int, str]]:
    """Yield the lines that are neither comments nor parts of the description."""
    inside = False
    for number, line in enumerate(text.splitlines(), 1):
        inside = (inside or "<resource-agent" in line) and "</resource-agent>" not in line
        if not inside and not line.lstrip().startswith("#"):
            yield number, line


# --- description -----------------------------------------------------------------------------------------------------


def describe(path: Path, metadata: AgentMetadata, xml: str) -> list[Finding]:
    """Check the meta-data, and whether the text agrees with them."""
    found = [*_actions(metadata, xml), *_parameters(metadata, xml)]
    name = etree.fromstring(xml[xml.index("<resource-agent") :].encode()).get("name")
    if name != path.name:
        found.append(_broken("name", "its name is that of its file", f"name={name!r}", f'name="{path.name}"'))
    if not metadata.shortdesc or not metadata.longdesc:
        found.append(_warning("texts", "it says what it does", "no shortdesc or no longdesc", "crm ra info shows them"))
    text = path.read_text(encoding="utf-8", errors="replace")
    used, known = set(_USED.findall(text)) - _IMPLIED, set(metadata.parameters)
    plain = {re.sub(r"_default$", "", each) for each in used}
    for each in sorted(plain - known):
        if used and known and not any(one.startswith(each) for one in known):
            mend = "describe it in the meta-data, or correct its name"
            found.append(
                _broken("unknown", f"the parameter {each} is described", "it is used, and not described", mend)
            )
    for each in sorted(known - plain) if used else ():
        found.append(_warning("unused", f"the parameter {each} is used", "it is described, and not in the text", ""))
    return found or [Finding("description", "the description is in order", Verdict.HOLDS)]


def _actions(metadata: AgentMetadata, xml: str) -> Iterator[Finding]:
    for name in _NEEDED:
        if name not in metadata.action_names:
            yield _broken(
                "actions",
                f"it has the action {name}",
                "it is not in the meta-data",
                f'<action name="{name}" timeout="20s"/>',
            )
    for element in etree.fromstring(xml[xml.index("<resource-agent") :].encode()).iter("action"):
        for attribute in ("timeout", "interval"):
            value = element.get(attribute)
            if value is not None and milliseconds(value) is None:
                title = f"the {attribute} of {element.get('name')} is a time"
                yield _broken("times", title, f"{value!r}", "such as 20s")
    intervals = [action.interval_ms for action in metadata.actions if action.name == "monitor" and action.interval_ms]
    if not intervals:
        yield _warning(
            "interval", "monitor has an interval", "none is advised", '<action name="monitor" interval="10s" .../>'
        )
    elif len(set(intervals)) < len(intervals):
        yield _warning("interval", "its monitors have different intervals", "two have the same", "10s and 11s, say")
    if "reload" in metadata.action_names and metadata.reload_action != "reload":
        mend = "reload-agent takes changed parameters over; reload is for the service's own configuration"
        yield _warning("reload", "changed parameters reach it", "OCF 1.1 with reload, without reload-agent", mend)


def _parameters(metadata: AgentMetadata, xml: str) -> Iterator[Finding]:
    names = [
        element.get("name", "")
        for element in etree.fromstring(xml[xml.index("<resource-agent") :].encode()).iter("parameter")
    ]
    for name in sorted({name for name in names if names.count(name) > 1}):
        yield _broken("twice", f"the parameter {name} is there once", "it is described twice", "remove one")
    for parameter in metadata.parameters.values():
        if parameter.type not in _TYPES:
            title = f"the type of {parameter.name} is known"
            yield _broken("type", title, repr(parameter.type), "string, integer, boolean, second or select")
        if parameter.required and parameter.default:
            title = f"{parameter.name} is required or has a default"
            yield _warning("default", title, "both", 'remove required="1"')
        if not parameter.shortdesc:
            yield _warning("texts", f"{parameter.name} is explained", "no shortdesc", "")


def _broken(rule: str, title: str, seen: str, mend: str) -> Finding:
    return Finding(rule, title, Verdict.BROKEN, seen=seen, mend=mend)


def _warning(rule: str, title: str, seen: str, mend: str) -> Finding:
    return Finding(rule, title, Verdict.WARNING, seen=seen, mend=mend)
