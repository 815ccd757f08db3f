"""Older wizards name the newer command, and `crm protect` names the wizard for a database."""

import pytest
from test_protect_plans import IP, Nodes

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
    [("postgresql@15-main", "postgresql"), ("mysql", "mariadb"), ("redis-server", "redis"), ("nginx", "")],
)
def test_protect_names_the_wizard_for_a_database(unit, wizard):
    hints = [each.rpartition(":  ")[2] for each in Nodes().protect(unit, IP).warnings if "crm script" in each]
    assert hints == ([f"crm script run {wizard} ip={IP}"] if wizard else [])


def test_protect_refuses_the_unit_of_a_replicated_database():
    with pytest.raises(WizardError, match="copies already runs the database"):
        Nodes("primitive db ocf:vigil:MariaDB\nclone copies db meta promotable=true").protect("mariadb")
