"""While a node is off after a failed stop, the survivor shows the action and the agent's reason."""

import pytest
from conftest import web_service

from crm.shell.lab import cluster

pytestmark = pytest.mark.needs("namespaces")
EVIDENCE = "app failed there (stop: stop fails because fail_on says so)"


@pytest.mark.parametrize("on_the_dc", [True, pytest.param(False, marks=pytest.mark.extended)])
def test_the_survivor_tells_why_the_stop_has_failed(make_lab, on_the_dc):
    made = make_lab()
    made.wait_idle("n1")
    dc = cluster.status(made.lab, "n1")["dc"]
    victim = dc if on_the_dc else made.other(dc)
    survivor = made.other(victim)
    app = f"primitive app ocf:vigil:Dummy params fail_on=stop@{victim}\nlocation home app inf: {victim}"
    made.configure(f"{web_service(made.lab)}\n{app}")
    made.wait(lambda: made.places("app") == [victim], "the start")
    made.wait_idle(survivor)
    made.crm(survivor, "--force", "resource", "ban", "app", victim)
    made.wait(lambda: f"{victim} is offline" in made.crm(survivor, "status", check=False).stdout, "the fencing")
    for line in ("status", "status --draw", "cluster health", "why app", "events", "fencing history"):
        assert EVIDENCE in " ".join(made.crm(survivor, *line.split(), check=False).stdout.split()), line
