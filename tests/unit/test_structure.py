"""The rules of the source tree that import-linter does not check. Its contracts are in pyproject.toml."""

import ast
import re
import subprocess
import sys
import tomllib
from collections import Counter
from graphlib import TopologicalSorter

import grimp
import pytest

from agents import PACKAGES
from agents.common.code_root import CODE_ROOT

MAX_MODULES = 40
MODULES = {
    ".".join(path.relative_to(CODE_ROOT).with_suffix("").parts).removesuffix(".__init__"): path
    for package in PACKAGES
    for path in sorted((CODE_ROOT / package).rglob("*.py"))
}
FOLDERS = {name: path for name, path in MODULES.items() if path.name == "__init__.py"}
PROJECT = tomllib.loads((CODE_ROOT / "pyproject.toml").read_text(encoding="utf-8"))
DOTTED = re.compile(r"(?<![\w./-])(?:agents|messaging|fencing|crm)(?:\.[a-z_][a-z_0-9]*)+")


def opening(path):
    return ast.get_docstring(ast.parse(path.read_bytes())) or ""


def test_no_two_modules_import_each_other_in_a_circle():
    """Two types may name each other, so imports for type checkers do not count. Nor does that of a parent package."""
    graph = grimp.build_graph(*PACKAGES, exclude_type_checking_imports=True, cache_dir=None)
    imports = {
        module: {each for each in graph.find_modules_directly_imported_by(module) if not module.startswith(f"{each}.")}
        for module in graph.modules
    }
    assert set(TopologicalSorter(imports).static_order()) == set(MODULES)


def test_a_large_package_has_subpackages():
    """A file that only gives a public module its path does not count."""
    sizes = Counter(path.parent for path in MODULES.values() if not opening(path).startswith("The public path of"))
    assert {folder: size for folder, size in sizes.items() if size > MAX_MODULES} == {}


def test_each_package_says_which_of_its_files_to_read_first():
    wrong = []
    for name, path in FOLDERS.items():
        said = re.search(r"Read (?:`([\w.]+)` first|this first|in this order)", " ".join(opening(path).split()))
        if not said or (said[1] and f"{name}.{said[1]}" not in MODULES and not (path.parent / said[1]).exists()):
            wrong.append(name)
    assert wrong == []


def test_the_map_of_the_architecture_has_the_layers_in_their_order():
    page = (CODE_ROOT / "docs/internals/architecture.md").read_text(encoding="utf-8")
    contracts = {each.get("containers", [""])[0]: each for each in PROJECT["tool"]["importlinter"]["contracts"]}
    for package in ("agents", "crm"):
        mapped = re.findall(rf"(?m)^\| `{package}/(\w+)(?:/|\.py)` \|", page)
        assert mapped == contracts[package]["layers"]


def test_the_unit_tests_have_the_folders_of_the_source():
    tests = CODE_ROOT / "tests/unit"
    folders = {path.parent.relative_to(tests) for path in tests.rglob("test_*.py")}
    assert [folder for folder in folders if not (CODE_ROOT / folder).is_dir()] == []


def texts_with_module_names():
    """Yield the strings of the source without its prose, and the scripts that start Python."""
    for path in MODULES.values():
        nodes = list(ast.walk(ast.parse(path.read_bytes()))) if not path.name.endswith("_pb2.py") else []
        prose = {id(node.value) for node in nodes if isinstance(node, ast.Expr)}
        strings = (node for node in nodes if isinstance(node, ast.Constant) and isinstance(node.value, str))
        yield from (node.value for node in strings if id(node) not in prose)
    for pattern in ("agents/ocf/*", "agents/alerts/*", "crm/shell/forkserver/*.c", "install/stage", "Makefile"):
        yield from (path.read_text(encoding="utf-8") for path in CODE_ROOT.glob(pattern))
    yield from PROJECT["project"]["scripts"].values()


@pytest.fixture(scope="module")
def named():
    return {name for text in texts_with_module_names() for name in DOTTED.findall(text)}


def test_each_module_that_is_started_or_loaded_by_name_can_be_imported(named):
    """import-linter does not see these uses."""
    modules = sorted(named.intersection(MODULES))
    assert {"agents.storage.mirror.keeper", "crm.daemon.scheduler.worker", "crm.shell.tools.crm_mon"} <= set(modules)
    code = f"import importlib, sys; [importlib.import_module(each) for each in {modules}]; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()
    assert set(modules) <= set(loaded)


def test_a_name_below_one_of_our_packages_is_that_of_a_present_module(named):
    """A name with one dot may also be a method of the API, a logger or a file, such as `crm.sock`."""
    others = named - set(MODULES)
    assert [name for name in others if name.count(".") > 1 and name.rpartition(".")[0] not in MODULES] == []


@pytest.mark.parametrize("file", ["services/webserver.py", "common/net/garp.py", "storage/mirror/transfer/rsh.py"])
def test_a_file_that_runs_without_site_packages_imports_none_of_ours(file):
    assert re.findall(r"(?m)^.*\b(?:from|import) agents\b.*", (CODE_ROOT / "agents" / file).read_text("utf-8")) == []


def test_each_file_that_a_shell_agent_loads_exists():
    agents = CODE_ROOT / "agents"
    scripts = [*agents.glob("ocf/*"), *agents.glob("alerts/*"), *agents.glob("common/shell/*.sh")]
    text = "\n".join(each.read_text(encoding="utf-8") for each in scripts).replace("$SHARED/", "$agents/common/shell/")
    files = set(re.findall(r"(?:/\.\.\}|\$agents)/([\w/.]+)", text))
    assert "sdk/run.py" in files
    assert [name for name in files if not (agents / name).exists()] == []


@pytest.mark.parametrize(
    ("pattern", "packages", "home"),
    [
        (
            r"subprocess\.(run|call|check_\w+|get\w*output)\(|from subprocess import|os\.system\(",
            PACKAGES,
            "agents.common.process.programs",
        ),
        (r"/proc/(self/)?mount|\"findmnt\"", PACKAGES, "agents.common.linux.mount_table"),
    ],
)
def test_one_module_does_this_for_all(pattern, packages, home):
    texts = {name: path.read_text(encoding="utf-8") for name, path in MODULES.items() if name.startswith(packages)}
    assert [name for name, text in texts.items() if re.search(pattern, text)] == [home]


OWN_DEADLINES = {
    "agents.storage.moments.pause": "Its limit begins when the first thread has stopped.",
    "agents.common.process.waiting": "It is the one loop.",
    "agents.sdk.contract": "It runs in Python 3.9, with few modules.",
    "agents.sdk.daemon": "Likewise.",
    "agents.services.webserver": "It runs as a file, with only the standard library.",
    "agents.network.probe_port": "It runs for ever.",
    "agents.network.routing.address": "Likewise.",
    "agents.storage.drbd.mounts": "It has no limit, and only gets harsher.",
    "agents.storage.drbd.maintenance": "Progress moves the deadline.",
    "crm.workflows.drill.procedure": "Likewise.",
    "crm.admin.verbs.lifecycle": "The daemon does the waiting, and a ban is renewed meanwhile.",
}


def has_own_deadline(path):
    text = path.read_text(encoding="utf-8")
    nodes = ast.walk(ast.parse(text)) if "time.sleep(" in text else ()
    loops = (ast.unparse(node) for node in nodes if isinstance(node, ast.While | ast.For))
    return any("time.sleep(" in loop and re.search(r"time\.(monotonic|time)", loop) for loop in loops)


def test_a_loop_that_waits_until_a_deadline_uses_the_module_waiting():
    assert {name for name, path in MODULES.items() if has_own_deadline(path)} == set(OWN_DEADLINES)
