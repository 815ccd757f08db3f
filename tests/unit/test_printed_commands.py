"""A printed command is built from a list of arguments, by `agents.common.foreign_text.command_line`.

The search finds an f-string that puts a value into the arguments of a known program, and any other use of shlex's
quotes. Most commands of `crm` take only ids and nodes, which need no quotes. Those that take units and paths count.
"""

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = (
    *("crm protect", "crm cluster diff", "journalctl", "namei", "chown", "chmod", "runuser", "ls", "du", "df", "rm"),
    *("mv", "cp", "ss", "mount", "umount", "findmnt", "wipefs", "virsh", "drbdadm", "ip (link|address|route)"),
    "systemctl( -q)? (cat|disable|edit|enable|is-active|restart|start|status|stop|unmask)",
    "(podman|docker) (logs|rm|start|stop|unpause)",
)
COMMAND = re.compile(rf"(^|:  ?|\(|`)({'|'.join(PROGRAMS)})( [\w=:-]+){{0,3}} ['\"]?\0")
OWN_QUOTES = (
    "agents/common/foreign_text.py",
    # These write parameters, files and scripts for programs.
    *("agents/common/formats/postgresql_settings.py", "agents/databases/postgresql/archive.py"),
    *("agents/databases/setup/redis.py", "agents/services/guests/containers.py", "agents/services/template.py"),
    *(
        "agents/services/units/settings.py",
        "crm/workflows/protect/data/resources.py",
        "crm/daemon/observers/drbd_watch.py",
    ),
    *("crm/shell/cluster/all_nodes.py", "crm/shell/installation/", "crm/shell/lab/", "crm/workflows/migration/"),
    *("crm/workflows/fencing/machine.py", "crm/workflows/protect/folders/adopt.py"),
    *("agents/backup/repository.py", "crm/workflows/backup/moving.py"),
    # Vigil reads these lines back with shlex, which lacks the shell's $'...'.
    *("crm/admin/commands/forms.py", "crm/admin/editing/same_commands.py", "crm/console/", "crm/workflows/wizards/"),
    *("crm/workflows/protect/guests/request.py", "crm/workflows/protect/leaving.py", "crm/cib/records/local_data.py"),
    *("crm/cib/records/backups.py", "crm/cib/records/older_programs.py"),
)


def is_safe(value):
    """Return whether a value is a constant of ours, or has its quotes."""
    text = ast.unparse(value)
    return text.startswith("command_line(") or re.fullmatch(r"(\w+\.)?[A-Z_]+", text) is not None


def has_command(source):
    for node in (each for each in ast.walk(ast.parse(source)) if isinstance(each, ast.JoinedStr)):
        parts = (
            each.value if isinstance(each, ast.Constant) else "x" if is_safe(each.value) else "\0"
            for each in node.values
        )
        if COMMAND.search("".join(parts)):
            return True
    return False


@pytest.fixture(scope="module")
def sources():
    files = (each for top in ("agents", "crm", "fencing", "messaging") for each in (ROOT / top).rglob("*.py"))
    return {str(each.relative_to(ROOT)): each.read_text("utf-8") for each in files}


@pytest.mark.parametrize(
    ("source", "is_found"),
    [
        ('f"give it away (chown -R {user} {path})"', True),
        ('f"see:  systemctl cat {unit}"', True),
        ("f\"see:  {command_line(('systemctl', 'cat', unit))}\"", False),
        ('f"journalctl -u {service.NAME}"', False),
    ],
)
def test_the_search_finds_a_value_in_a_command(source, is_found):
    assert has_command(source) is is_found


def test_no_command_is_built_from_a_text_with_values(sources):
    likely = (name for name, text in sources.items() if re.search(rf"\b({'|'.join(PROGRAMS)}) .*\{{", text))
    assert [name for name in likely if has_command(sources[name])] == []


def test_one_function_quotes_printed_commands(sources):
    quoting = (name for name, text in sources.items() if re.search(r"shlex\.(join|quote)|from shlex", text))
    assert [name for name in quoting if not name.startswith(OWN_QUOTES)] == []
