"""Older wizards name the newer command, and `crm protect` names the wizard for a database."""

import pytest
from test_protect_plans import IP, Nodes

from crm.workflows.protect import databases
from crm.workflows.wizards import builtin, plans, recipes
from crm.workflows.wizards.recipes import WizardError


@pytest.mark.parametrize("name", [name for _, name in builtin.SUCCESSORS])
def test_an_older_wizard_works_and_names_the_newer_command(name):
    recipe = recipes.named(name)
    values = {each.name: each.example or "n1" for each in recipe.parameters if each.required}
    plan = plans.of_statements(Nodes().edit.root, recipe, values)
    command = "crm fencing setup" if name == "ipmi" else "crm protect"
    assert plan.text == recipe.fill(values)
    assert command in recipe.title and command in plan.warnings[-1] and values.get("ip", "") in plan.warnings[-1]


@pytest.mark.parametrize(
    ("unit", "wizard"),
    [
        ("postgresql@15-main", "postgresql"),
        ("mysql", "mariadb"),
        ("redis-server", "redis"),
        ("nginx", ""),
        ("postgresql-17", "postgresql"),
        ("valkey-server", "redis"),
        ("valkey@shop", "redis"),
        ("postgresql-exporter", ""),
    ],
)
def test_protect_names_the_wizard_for_a_database(unit, wizard):
    (nodes := Nodes()).protect(unit, IP)
    problems = databases.without_volume(nodes.edit.base, nodes.edit.root, IP)
    hints = [each.rpartition(":  ")[2] for each in problems if "crm script" in each]
    assert hints == ([f"crm script run {wizard} ip={IP}"] if wizard else [])


PGDG = "ocf:vigil:PostgreSQL params pgdata=/var/lib/pgsql/17/data"


@pytest.mark.parametrize(
    ("agent", "unit"),
    [("ocf:vigil:MariaDB", "mariadb"), ("ocf:heartbeat:redis", "valkey-server"), (PGDG, "postgresql-17")],
)
def test_protect_refuses_the_unit_of_a_replicated_database(agent, unit):
    with pytest.raises(WizardError, match="copies already runs the database"):
        Nodes(f"primitive db {agent}\nclone copies db meta promotable=true").protect(unit)


@pytest.mark.parametrize("unit", ["postgresql-16", "postgresql@15-other"])
def test_protect_takes_another_server_beside_a_replicated_database(unit):
    assert unit in Nodes(f"primitive db {PGDG}\nclone copies db meta promotable=true").protect(unit).steps[0]
