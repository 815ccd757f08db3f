"""The table of agents agrees with the agents, the firewall and the manual, and no other list grows beside it."""

import ast
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from lxml import etree

from agents.common import known_agents
from crm import config
from crm.config import ports
from crm.workflows.wizards import recipes

ROOT = Path(__file__).resolve().parents[4]
SHIPPED = sorted(each.name for each in (ROOT / "agents/ocf").iterdir() if each.is_file())
WITH_CLAIMS = [row for row in known_agents.ROWS.values() if row.provider == "heartbeat" and row.claims]

_ONLY_A_WORD = "the same word, as a label or as the name of something else"
NAMES_AGENTS = {
    "cib/operations.py": _ONLY_A_WORD,
    "cib/records/backups.py": "the agent that writes these records",
    "config/releases.py": "the release that has brought an agent",
    "workflows/protect/spares.py": _ONLY_A_WORD,
    "workflows/backup/moving.py": "rewrites resources for another server",
    "cib/ownership.py": "VirtualDomain's own parameters autoset_utilization_*",
    "console/agent_choices.py": "the agents that the console offers first",
    "daemon/executor/containers.py": "repairs the stop of ocf:heartbeat:podman",
    "daemon/node/member_facts.py": _ONLY_A_WORD,
    "daemon/methods/databases.py": "only PostgreSQL's wizard can prepare a second server on a node",
    "forecast/review/lock_manager.py": "lvmlockd is a value of LVM-activate's own parameter",
    "core/executor/missing_agent.py": "the wrong answers of two agents whose file is missing",
    "workflows/migration/keepalived/": "reads back what the import has written",
    "policy/agent_values/setters.py": "computes attributes from each agent's own parameters",
    "policy/resources/bundle.py": "writes the resources of a bundle",
    "health/self_check/drbd_handlers.py": _ONLY_A_WORD,
    "workflows/migration/exporting/": "translates agents for Pacemaker",
    "workflows/migration/importing/": "writes resources",
    "shell/status/render.py": _ONLY_A_WORD,
    "shell/takeover/keepalived.py": "reads back what the import has written",
    "simulator/": "has made-up agents",
    "health/status/notices.py": "the notice that VRRP is still on",
    "health/status/routes.py": "reads the attributes of the two agents for routes",
    "workflows/protect/request.py": _ONLY_A_WORD,
    "workflows/protect/folders/request.py": _ONLY_A_WORD,
    "workflows/protect/wizards.py": "some wizards have the names of agents",
    "workflows/wizards/": "some wizards have the names of agents",
}
"""The files and folders of `crm` that have the name of a known agent, with the reasons."""


def described(path):
    """Return the defaults of an agent's parameters, and its actions."""
    environment = {**os.environ, "OCF_ROOT": "/usr/lib/ocf", "VIGIL_PYTHON": sys.executable}
    root = etree.fromstring(
        subprocess.run([path, "meta-data"], capture_output=True, env=environment, check=True).stdout
    )
    defaults = {each.get("name"): each.find("content").get("default", "") for each in root.iter("parameter")}
    return defaults, set(root.xpath("actions/action/@name"))


def assert_fits(row, defaults, actions):
    used = {name for each in row.claims for name in (*each.parameters, *each.within, *each.unless)}
    assert used | {each.name for each in row.references} <= defaults.keys()
    assert row.migrates == ("migrate_to" in actions)
    assert "notify" in actions or not row.needs_notifications
    assert "promote" in actions or not (row.needs_promotion or row.replication)
    assert {name for each in known_agents.UNKNOWN.claims for name in each.parameters} & defaults.keys() <= used


def test_each_shipped_agent_has_a_row():
    assert sorted(row.type for row in known_agents.ROWS.values() if row.provider == "vigil") == SHIPPED


@pytest.mark.parametrize("name", SHIPPED)
def test_a_row_agrees_with_the_meta_data(name):
    row, (defaults, actions) = known_agents.ROWS[name], described(ROOT / "agents/ocf" / name)
    assert_fits(row, defaults, actions)
    assert [each.default for each in row.claims] == [defaults[each.parameters[-1]] for each in row.claims]


@pytest.mark.needs("root", "ocf:heartbeat:IPaddr2", "ocf:heartbeat:pgsqlms")
@pytest.mark.parametrize("row", WITH_CLAIMS, ids=lambda row: row.type)
def test_a_row_agrees_with_the_distributions_agent(row):
    defaults, actions = described(f"/usr/lib/ocf/resource.d/heartbeat/{row.type}")
    assert_fits(row, defaults, actions)
    # galera's meta-data lack the defaults that it shares with mysql.
    assert all(defaults[each.parameters[-1]] in (each.default, "") for each in row.claims)


def test_the_rows_name_the_wizards_for_databases():
    named = {row.wizard for row in known_agents.ROWS.values()} - {""}
    assert named == {name for name, recipe in recipes.every().items() if recipe.is_database}


def test_the_firewall_advice_the_service_of_firewalld_and_the_manual_have_the_same_ports():
    cluster = config.example("shop", [("n1", ["192.0.2.1"]), ("n2", ["192.0.2.2"])], this_node="n1")
    advised = set(ports.between_nodes(cluster))
    service = etree.parse(ROOT / "install/system/firewalld.xml")
    assert {(each.get("port"), each.get("protocol")) for each in service.iter("port")} == advised
    manual = (ROOT / "docs/guide/installation.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| (\d[^|]*) \| ([^|]+) \| (?:each|a new) node \| (?:each|the inviting) node \|", manual, re.M)
    listed = {(port.replace(" to ", "-"), each.lower()) for port, kinds in rows for each in kinds.split(" and ")}
    assert listed == advised | {("22", "tcp")}  # SSH is not Vigil's to open.


def names_an_agent(path):
    """Return whether a file has a text that is the name of an agent, or an XPath that asks for one."""
    every = "|".join(map(re.escape, known_agents.ROWS))
    # These are also words of the CIB, or of plain English.
    words = {"attribute", "remote", "docker", "podman", "rkt", "named", "anything", "symlink"}
    plain = "|".join(map(re.escape, known_agents.ROWS.keys() - words))
    pattern = re.compile(rf"^(?:{plain})$|^(?:ocf:\w+)?:(?:{every})$|@type=['\"](?:{plain})['\"]")
    text = path.read_text(encoding="utf-8")
    nodes = ast.walk(ast.parse(text)) if re.search(rf"[\"':](?:{every})[\"']", text) else ()
    return any(isinstance(each, ast.Constant) and pattern.search(str(each.value)) for each in nodes)


def test_only_the_listed_files_name_agents():
    found = [str(each.relative_to(ROOT / "crm")) for each in sorted(ROOT.glob("crm/**/*.py")) if names_an_agent(each)]
    assert [each for each in found if not each.startswith(tuple(NAMES_AGENTS))] == [], (
        "ask agents/common/known_agents.py instead"
    )
    assert [place for place in NAMES_AGENTS if not any(each.startswith(place) for each in found)] == []
