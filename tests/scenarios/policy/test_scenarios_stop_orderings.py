"""The ordering "stop the clone, then stop the mounts", as in published configurations for SAP HANA on NFS.

Pacemaker 2.1.5 restarts the mounts, too, but leaves `ready` running (docs/conformance.md).
"""

from planned import Planned, planned
from policy_cib import cib, clone, group, primitive
from policy_parts import NO_PROBES, order


def other_node_in_standby(symmetrical: str) -> Planned:
    resources = clone("topologies", primitive("topology")), group("nfs", primitive("mount")), primitive("ready")
    stops = order("topologies", "nfs", first_action="stop", then_action="stop", symmetrical=symmetrical)
    return planned(
        cib(
            *resources,
            constraints=(stops, order("nfs", "ready")),
            nodes=2,
            options=NO_PROBES,
            attributes={"n2": {"standby": "on"}},
            active={"n1": ("topology", "mount", "ready"), "n2": ("topology",)},
        )
    )


def test_what_needs_the_mounts_is_stopped_while_they_restart() -> None:
    plan = other_node_in_standby("true")
    assert plan.before("stop ready", "stop mount") and plan.before("start mount", "start ready")


def test_an_ordering_in_one_direction_restarts_nothing() -> None:
    assert other_node_in_standby("false").real == ["stop topology:1 on n2"]
