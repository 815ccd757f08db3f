"""No code decides by the words of one of our own messages. A name in the message, or a new wording, would mislead it.

Pass a value instead: a field, a code, or the `details` of an ApiError. The search finds each test of a text for a
phrase that one of our sentences has, and each test of an error's text for any word.
"""

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
STORED = {"crm/core/events/words.py _devices_of_older_event", "crm/core/events/words.py is_confirmation"}
"""Fallbacks for a stored record that has only the sentence."""
OTHER_PROGRAMS = (
    *(
        "agents/runner/diagnosis/agent_output.py",
        "agents/runner/command.py",
        "agents/backup/restic.py",
        "agents/storage/drbd/handler_proof.py",
        "agents/common/linux/dlm.py",
        "agents/services/guests/programs.py",
        "agents/runner/diagnosis/hints.py",
    ),
    *(
        "agents/runner/standards/linux_ha.py",
        "agents/runner/diagnosis/ports.py",
        "agents/databases/postgresql/server.py",
        "agents/common/process/tool_errors.py",
    ),
    *(
        "agents/runner/core.py",
        "agents/runner/systemd/journal.py",
        "crm/config/syntax.py",
        "crm/daemon/executor/containers.py",
    ),
    *(
        "crm/workflows/migration/keepalived/dump.py",
        "crm/workflows/migration/keepalived/process.py ask",
        "crm/policy/replicas/drbd_states.py",
        "crm/health/status/missing_address.py",
    ),
    *(
        "agents/services/guests/definition.py remove",
        "crm/shell/agent_tester/sandbox.py run",
        "fencing/core.py _has_found_off",
    ),
    *("agents/services/units/discovery.py _cron_jobs", "agents/checks/config_test.py _is_excused"),
)
"""Files that read what other programs say. An exit reason is all that OCF lets any agent tell."""
NO_MESSAGES = (
    "agents/storage/moments/sqlite_reader.py has_wal",
    *(
        "agents/databases/postgresql/settings.py",
        "crm/shell/cluster/service.py register",
        "crm/console/advice.py offer_of",
    ),
    *(
        "crm/shell/tools/resources/",
        "crm/shell/tools/simulate_xml.py add_executed",
        "messaging/arbiter/",
        "crm/simulator/",
    ),
    "crm/health/status/routes.py _route",
    "crm/workflows/wizards/plans.py _of_listen",
    "crm/workflows/wizards/plans.py _of_certificates",
    "crm/health/exposures.py _databases",
)
"""Marks in files and attributes, command lines, formats of Pacemaker, and the simulator, which judges our texts."""
WHOLE_VALUES = re.compile(r"(flags|notes|row\.after)$")
MESSAGE = re.compile(r"(str\((error|failure|refusal|problem)\)|\.message|reason|\.cause)(\.lower\(\))?$")
PHRASE = re.compile(r"[A-Za-z]{2,}(?:,? [A-Za-z]{2,})+")
EXPLAINING = ("crm/policy/explain.py", "crm/policy/reasons/", "crm/health/status/resources.py")
"""These files handle only our own sentences, so a single word counts there."""
WORD = re.compile(r"""\.(?:startswith|endswith|r?partition|split)\(f?"[^"{]*(?:[a-z]:? | [a-z])""")


def operands(node):
    """Return what a test looks for, and where; None if the node is no test of a text."""
    match node:
        case ast.Compare(left, [ast.In() | ast.NotIn()], [text]):
            return left, text
        case ast.Call(ast.Attribute(text, "startswith" | "endswith" | "find" | "index"), [sought, *_]):
            return sought, text
        case ast.Call(ast.Attribute(pattern, "search" | "match" | "fullmatch" | "findall"), [first, *rest]):
            return (first, rest[0]) if ast.unparse(pattern) == "re" else (pattern, first)
    return None


def strings(node):
    return [each.value for each in ast.walk(node) if isinstance(each, ast.Constant) and isinstance(each.value, str)]


def readers(sources):
    """Return `file function` for each function that tests the words of a message."""
    constants, sentences, tests = {}, [], []
    for name, source in sources.items():
        waiting = [(ast.parse(source), "")]
        while waiting:
            node, function = waiting.pop()
            match node:
                case ast.ClassDef(name="Why"):  # Its members are values, and other constants have the same names.
                    continue
                case ast.Constant(str(text)) if " " in text:
                    sentences.append(text)
                case ast.Expr(ast.Constant()):
                    continue
                case ast.FunctionDef() | ast.AsyncFunctionDef():
                    function = function or node.name
                case ast.AnnAssign(ast.Name(word), _, value) | ast.Assign([ast.Name(word)], value) if word.isupper():
                    constants[name, word] = constants[word] = value or node
                case ast.Compare() | ast.Call() if found := operands(node):
                    tests.append((name, function, *found))
            waiting += ((each, function) for each in ast.iter_child_nodes(node))
    said, found = "\n".join(sentences), set()
    for name, function, sought, text in tests:
        if isinstance(text, ast.Tuple) or WHOLE_VALUES.search(ast.unparse(text)):
            continue
        word = getattr(sought, "id", getattr(sought, "attr", ""))
        source = constants.get((name, word), constants.get(word, sought))
        shared = source is not sought and isinstance(source, ast.Constant)
        phrases = PHRASE.findall("\n".join(strings(source)))
        in_message = MESSAGE.search(ast.unparse(text)) and re.search(r"[a-z]{3}|\\w", "".join(strings(source)))
        if in_message or any(shared or said.count(each) > 1 for each in phrases):
            found.add(f"{name} {function}")
    return found


def test_only_the_named_functions_read_a_message():
    paths = (each for top in ("agents", "crm", "fencing", "messaging") for each in sorted((ROOT / top).rglob("*.py")))
    found = readers({str(each.relative_to(ROOT)): each.read_text(encoding="utf-8") for each in paths})
    assert {each for each in found if not each.startswith((*OTHER_PROGRAMS, *NO_MESSAGES))} <= STORED


def test_no_explanation_is_searched_for_a_word():
    assert WORD.search('each.startswith("failed ")') and WORD.search('line.partition(" now: ")')
    paths = (each for each in ROOT.glob("crm/**/*.py") if str(each.relative_to(ROOT)).startswith(EXPLAINING))
    assert not [each.name for each in paths if WORD.search(each.read_text(encoding="utf-8"))]


@pytest.mark.parametrize(
    "test",
    ['"quorum" in str(error)', 'line.endswith("is missing")', 're.match("(.*) is missing", line)', "GONE in line"],
)
def test_the_search_finds_a_new_reader(test):
    writer = 'GONE = "has gone"\ndef tell(path): return f"{path} is missing"'
    assert readers({"a": writer, "b": f"def decide(): return {test}"}) == {"b decide"}
