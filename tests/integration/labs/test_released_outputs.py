"""Scripts find the JSON keys, codes and metrics of each release, in the real answers of a site with some faults.

To record a release, run this file in its checkout with VIGIL_RECORD_OUTPUTS=tests/releases/outputs/VERSION.txt.
"""

import ast
import json
import os
import re
from dataclasses import fields
from pathlib import Path
from pkgutil import resolve_name

import pytest
from conftest import web_service

from agents.checks.problem import Unmet
from crm.admin.manual import topics
from crm.shell.lab import cluster

pytestmark = [pytest.mark.integration, pytest.mark.needs("namespaces")]
RECORDS = Path(__file__).resolve().parents[2] / "releases/outputs"
FAULTS = """
primitive broken ocf:vigil:Process params command=true directory=/nowhere
primitive data ocf:vigil:Stateful
clone copies data meta promotable=true
primitive abroad ocf:vigil:Stateful
rsc_ticket there site-b: abroad
"""
COMMANDS = (
    *("status", "cluster health", "cluster quorum", "configure verify", "verify", "fencing check"),
    *("maintenance check", "rehearse", "why broken", "availability", "ra test ocf:vigil:Dummy"),
)
VALUES = (
    *(
        "crm.workflows.driver.plan:Report",
        "crm.admin.verbs.replicas.databases:Row",
        "crm.admin.verbs.replicas.replication:Standby",
        "crm.cib.records.updates:Update",
    ),
    *("crm.health.status.model:FailCount", "crm.health.status.model:Cause"),
)
"""Other answers print these values whole. They need more than this site has."""
WRITERS = (
    *(f"crm/shell/commands/{each}.py" for each in ("configure", "database", "files")),
    "crm/shell/run_workflow.py",
    "agents/storage/mirror/kept_files.py",
)
"""These files name the further keys of those answers."""
BY_NAME = re.compile(r"n\d|\d+")
"""Keys that are data."""


def keys(value, path=""):
    if isinstance(value, dict):
        for name, each in value.items():
            yield (below := f"{path}.{'*' if BY_NAME.fullmatch(name) else name}")
            yield from keys(each, below)
    elif isinstance(value, list):
        for each in value:
            yield from keys(each, f"{path}[]")


def label_of(file):
    """The record has its own names for two files, so that a file can be renamed."""
    return {"kept_files": "kept", "run_workflow": "working"}.get(Path(file).stem, Path(file).stem)


def declared():
    for name in VALUES:
        yield from (f"value {name.partition(':')[2]} .{each.name}" for each in fields(resolve_name(name)))
    for name in WRITERS:
        module = ast.parse((RECORDS.parents[2] / name).read_text(encoding="utf-8"))
        bodies = (line for each in module.body if isinstance(each, ast.FunctionDef) for line in each.body)
        for node in (each for line in bodies for each in ast.walk(line)):
            if isinstance(node, ast.Dict):
                yield from (
                    f"key {label_of(name)} .{each.value}" for each in node.keys if isinstance(each, ast.Constant)
                )
            elif isinstance(node, ast.Call) and ast.unparse(node.func) == "for_programs.answer":
                yield from (f"key {label_of(name)} .{each.arg}" for each in node.keywords if each.arg)


def outputs(made):
    yield from declared()
    for event in map(json.loads, made.crm("n1", "events", "-n", "1000", "--json").stdout.splitlines()):
        if event["event"] in ("view", "fenced", "peer_lost", "action_result", "cib_changed"):
            yield from (f"event {event['event']} .{each}" for each in event)
    for line in COMMANDS:
        yield from (
            f"crm {line} {each}"
            for each in keys(json.loads(made.crm("n1", *line.split(), "--json", check=False).stdout))
        )
    yield from (f"api status .{each}" for each in cluster.status(made.lab, "n1"))
    page = made.crm("n1", "cluster", "metrics").stdout
    for name, labels in re.findall(r"(?m)^(\w+)(\{.*\})? ", page):
        yield " ".join(("metric", name, *sorted(re.findall(r'[{,](\w+)="', labels))))
    yield from (f"finding {each}" for each in topics.entries())
    yield from (f"condition {each}" for each in Unmet)


def test_the_answers_have_all_that_a_release_had(make_lab):
    made = make_lab()
    made.configure(web_service(made.lab) + FAULTS)
    made.wait_idle("n1")
    made.crm("n1", "--force", "resource", "ban", "broken", "n2")
    made.ask("crash", node="n2")
    made.wait(lambda: "n2" in made.fenced_since(0), "n2 is not fenced")
    made.wait_idle("n1")
    made.ask("power-on", node="n2")
    made.wait_formed()
    made.wait_idle("n1")
    made.wait(lambda: "vigil_check_age_seconds{" in made.crm("n1", "cluster", "metrics").stdout, "nothing is checked")
    found = set(outputs(made))
    if record := os.environ.get("VIGIL_RECORD_OUTPUTS"):
        Path(record).write_text("".join(f"{each}\n" for each in sorted(found)), encoding="utf-8")
    released = {line for each in RECORDS.glob("*.txt") for line in each.read_text(encoding="utf-8").splitlines()}
    assert released and released - found == set()
