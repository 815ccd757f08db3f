"""A balancer goes on from the state file that an earlier release has stored."""

import json
from types import SimpleNamespace

from agents.network.director import balancer
from agents.network.director.checks import Check, Kind
from agents.network.director.model import Real, Service


def test_servers_without_stored_weights_are_in_the_kernels_table(tmp_path, monkeypatch):
    stays, leaves = Real("192.0.2.21", 80), Real("192.0.2.22", 80)
    stored = {"ready": True, "up": [stays.name, leaves.name], "serving": [stays.name, leaves.name], "backend": "ipvs"}
    (tmp_path / "state").write_text(json.dumps(stored))
    handlers, changes = [], []
    monkeypatch.setattr(balancer, "signal", SimpleNamespace(SIGTERM=0, signal=lambda _, end: handlers.append(end)))
    monkeypatch.setattr(balancer, "let_through", lambda _: "")

    def change(_, before, after):
        changes.append((before, after))
        handlers[0]()
        return "table"

    kernel = SimpleNamespace(name="ipvs", fingerprint=lambda _: "table", change=change, end=lambda _: None)
    plan = balancer.Plan((Service("web", "192.0.2.10", 80, (stays,)),), {stays: (Check(Kind.NONE),)})
    balancer.Balancer(plan, kernel, tmp_path / "state").run()
    assert changes == [((stays, leaves), (stays,))]
