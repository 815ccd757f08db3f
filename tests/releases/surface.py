"""Prints what this checkout offers: commands, options, API methods, settings, programs and public signatures.

Each JSON file in this folder is the output for one release. Run it in the root of the checkout:

    python tests/releases/surface.py > tests/releases/COMMIT.json

It reads definitions from the source. Output formats and stored data are not covered.
"""

import ast
import importlib
import json
import re
import sys
from pathlib import Path

PUBLIC = [
    "crm/api/client.py",
    "crm/api/aio.py",
    "crm/api/errors.py",
    "messaging/client.py",
    "messaging/types.py",
    "agents/types.py",
    "agents/runner.py",
    "crm/policy/schedule.py",
    "crm/policy/conformance.py",
    "fencing/types.py",
    "crm/client/__init__.py",
    "crm/client/cluster.py",
    "agents/sdk/__init__.py",
    "agents/sdk/agent.py",
    "agents/sdk/parameters.py",
    "crm/shell/recipes.py",
    "crm/policy/history/entries.py",
    "crm/policy/dates.py",
    "crm/policy/rules.py",
    "crm/policy/nvpairs.py",
]
DEFINED_ELSEWHERE = {
    "agents/runner.py": ["agents/runner/core.py"],
    "crm/api/client.py": ["agents/common/ipc/client.py"],
}


def commands() -> dict:
    """Every command of `crm` with its options, as the tree itself has them."""
    import typer.main

    from crm.shell.commandline.tree import app

    found = {}

    def walk(command, path):
        options = sorted(
            {
                o
                for p in command.params
                for o in (*getattr(p, "opts", ()), *getattr(p, "secondary_opts", ()))
                if o.startswith("-")
            }
        )
        found[" ".join(path)] = options
        if hasattr(command, "list_commands"):
            context = command.context_class(command)
            for name in command.list_commands(context):
                child = command.get_command(context, name)
                if child is not None:
                    walk(child, [*path, name])

    walk(typer.main.get_command(app), ["crm"])
    return found


def tools() -> dict:
    found = {}
    for path in sorted(Path("crm/shell/tools").glob("*.py")):
        if not path.stem.startswith("_"):
            module = importlib.import_module(f"crm.shell.tools.{path.stem}")
            table = getattr(module, "TABLE", None)
            if table:
                found[path.stem] = sorted(
                    o
                    for row in table
                    if isinstance(row, (tuple, list)) and isinstance(row[0], str)
                    for o in ([f"-{c}" for c in row[0]] + ([f"--{row[1]}"] if row[1] else []))
                )
    return found


def methods() -> list:
    text = "\n".join(p.read_text() for p in Path("crm").rglob("*.py"))
    return sorted(
        set(
            re.findall(
                r'"((?:cib|resource|attribute|node|nodes|events|fencing|secret|messaging|quorum|keys|links)\.[a-z_]+|status|membership|wait|metrics|shutdown)"(?::\s|, self\.)',
                text,
            )
        )
    )


def settings() -> list:
    from crm.config import sections

    found = []
    for name, thing in vars(sections).items():
        if hasattr(thing, "model_fields"):
            found += [f"{name}.{field}" for field in thing.model_fields]
    return sorted(found)


def signatures() -> dict:
    found = {}
    for name in PUBLIC:
        module = importlib.import_module(name.removesuffix(".py").removesuffix("/__init__").replace("/", "."))
        paths = (module.__file__, *DEFINED_ELSEWHERE.get(name, ()))
        for node in (node for path in paths for node in ast.parse(Path(path).read_text()).body):
            scope = [(None, node)] + (
                [(node.name, child) for child in node.body] if isinstance(node, ast.ClassDef) else []
            )
            for owner, item in scope:
                label = getattr(item, "name", None)
                if label and not label.startswith("_"):
                    arguments = (
                        [a.arg for a in (*item.args.posonlyargs, *item.args.args, *item.args.kwonlyargs)]
                        if hasattr(item, "args")
                        else []
                    )
                    found[f"{name}:{owner + '.' if owner else ''}{label}"] = arguments
    return found


def programs() -> list:
    import tomllib

    return sorted(tomllib.loads(Path("pyproject.toml").read_text())["project"]["scripts"])


def network() -> list:
    """Methods of the network API, and each message's fields with their numbers."""
    path = Path("crm/api/proto/cluster.proto")
    found, scope = [], ""
    for line in path.read_text().splitlines() if path.exists() else ():
        if m := re.match(r"\s*(?:message|enum|service) (\w+)", line):
            scope = m[1]
        elif m := re.match(r"\s*rpc (\w+)", line):
            found.append(f"{scope}.{m[1]}")
        elif m := re.match(r"\s*(?:repeated )?(?:\w+ )?(\w+) = (\d+);", line):
            found.append(f"{scope}.{m[1]}={m[2]}")
    return sorted(found)


if __name__ == "__main__":
    parts = (commands, tools, methods, settings, signatures, programs, network)
    sys.stdout.write(json.dumps({part.__name__: part() for part in parts}, indent=1, sort_keys=True) + "\n")
