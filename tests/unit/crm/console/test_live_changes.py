"""A page reloads each resource that has a new result on any node."""

from crm.console.live import Changed
from crm.core.controller.status import Attributes, ForgetResource, Operation
from crm.core.controller.transitions.graph import ResourceDefinition
from crm.daemon.methods.console import resources_of

WEB = ResourceDefinition("web:1", None, "ocf", "heartbeat", "Dummy")


def test_results_of_all_nodes_name_their_resources() -> None:
    updates = [Operation("2", "n2", WEB, {"id": "a"}), ForgetResource(None, "db")]
    assert resources_of(updates) == ["db", "web"]
    assert resources_of([*updates, Attributes("2", "n2", {"x": "1"})]) == []


def test_results_of_other_nodes_are_reloaded_with_local_ones() -> None:
    changed = Changed()
    assert changed.taken() == frozenset(), "the first read covers everything"
    changed.on_event({"event": "action_result", "resource": "web"})
    changed.on_change(["mail"])
    assert changed.taken() == {"web", "mail"}
    changed.on_change([])
    assert changed.taken() == frozenset()
