"""Finds the user of a script, and reports scripts that depend on keepalived itself. No script is run."""

import glob
import pwd
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import PurePath
from typing import Final

from crm.workflows.migration.importing.blocks import Block
from crm.workflows.migration.importing.expand import Includes
from crm.workflows.migration.importing.keepalived_conf import Conf
from crm.workflows.migration.importing.result import NotUnderstoodError, Place
from crm.workflows.migration.importing.texts import without_comment

DEFAULT_USER: Final = "keepalived_script"
CHECKS: Final = frozenset(("script", "notify_down", "quorum_down"))
"""Keywords whose scripts often cause a failover by ending keepalived."""
COMMANDS: Final = CHECKS | {"misc_path", "notify", "notify_master", "notify_backup", "notify_fault", "notify_up"}
NAMES_KEEPALIVED: Final = re.compile(r"(?<![\w.-])keepalived(\.service|\.pid)?(?![\w/.-])")
ACTS: Final = re.compile(r"\b(stop|restart|kill|pkill|killall|pidof|pgrep|ps|disable)\b|keepalived\.pid")
PATH: Final = re.compile(r"(?<![\w:/.])/(?!dev/|proc/|sys/)[\w./+@-]+")
SCRIPT_SUFFIXES: Final = (".sh", ".bash", ".py", ".pl")
SYSTEM_FOLDERS: Final = ("/bin/", "/sbin/", "/usr/bin/", "/usr/sbin/")


def user_of(conf: Conf, node: str, own: Sequence[str]) -> str:
    """Return "USER" or "USER GROUP" for a script; empty for root. `own`: those that the script itself names."""
    usual = [word for general in conf.root(node).all("global_defs") for word in general.value("script_user").split()]
    # A colon before the group asks for the user's supplementary groups, which a script always has here.
    user = " ".join(word.removeprefix(":") for word in (own or usual)[:2]).strip()
    if not user:
        with suppress(KeyError):
            user = pwd.getpwnam(DEFAULT_USER).pw_name
        conf.note(
            Place(conf.files[0].source.name),
            f"scripts without a user run as {user or 'root'}, as with keepalived on this machine. keepalived takes "
            f"{DEFAULT_USER} where that user exists; if your nodes differ, add script_user and import again",
        )
    return "" if user == "root" else user


def report_dependent_scripts(conf: Conf, includes: Includes) -> list[str]:
    """Report the scripts that stop keepalived or look for it, and the checks that cannot be read.

    Return the doubts for a change-over: the checks that rely on keepalived.
    """
    doubts = []
    remedy = "A check must fail with an exit code instead, and have no weight if the addresses must leave"
    for file in conf.files:
        for line in _commands(file.root):
            paths = [each[0] for each in PATH.finditer(line.text) if each.start() == 0 or _is_script(each, line.text)]
            texts = {path: _text(path, file.source.name, includes) for path in paths}
            code = [without_comment(each) for text in (line.text, *texts.values()) for each in (text or "").split("\n")]
            unread = [path for path in paths if texts[path] is None and not path.startswith(SYSTEM_FOLDERS)]
            if any(NAMES_KEEPALIVED.search(each) and ACTS.search(each) for each in code):
                problem = "stops keepalived or looks for it, which causes no failover here"
                doubts += [f"{line.place}: {line.whole} {problem}; change it first"] if line.name in CHECKS else []
            elif unread and line.name in CHECKS:
                problem = (
                    "no text of it can be read on this machine. If it stops keepalived, that causes no failover here"
                )
            else:
                continue
            conf.note(line.place, f"{line.name} {paths[-1] if paths else line.text}: {problem}. {remedy}")
    return doubts


def _commands(block: Block) -> Iterator[Block]:
    for line in block.inside:
        if line.name in COMMANDS and line.words:
            yield line
        yield from _commands(line)


def _is_script(path: re.Match[str], command: str) -> bool:
    """Return whether an argument is a script: by its suffix, or because a shell gets it."""
    return path[0].endswith(SCRIPT_SUFFIXES) or re.search(r"\b(ba|da)?sh +$", command[: path.start()]) is not None


def _text(path: str, beside: str, includes: Includes) -> str | None:
    """Return the text of a script, or None. It may have been copied with the file, from /etc/keepalived."""
    for place in (path.removeprefix("/etc/keepalived/"), PurePath(path).name, path):
        with suppress(NotUnderstoodError):
            for source in includes(beside, glob.escape(place)):
                return source.text
    return None
