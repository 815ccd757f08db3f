"""Answers of the network API warn of the risks of a change. Careful clients learn of them in advance."""

from pathlib import Path

import pytest
from gateway_standin import Node

from crm.cib import xml
from crm.client import ApiError, Cluster

LOCATION = '<rsc_location id="l" rsc="web" node="n1" score="INFINITY"/>'
HISTORY = """<lrm id="1"><lrm_resources><lrm_resource id="web" class="ocf" provider="vigil" type="Dummy"><lrm_rsc_op id="web_last_0"
operation_key="web_start_0" operation="start" transition-key="1:1:0:a" transition-magic="0:0;1:1:0:a" call-id="1" rc-code="0"
op-status="0" interval="0"/></lrm_resource></lrm_resources></lrm>"""


@pytest.fixture
def running(node: Node) -> Node:
    """Make `web` run on n1, where no other node can run it."""

    def start() -> None:
        cib = node.document
        cib.set("have-quorum", "1")
        options = (
            '<cluster_property_set id="o"><nvpair id="o1" name="stonith-enabled" value="false"/></cluster_property_set>'
        )
        for path, text in (
            ("configuration/crm_config", options),
            ("configuration/constraints", LOCATION),
            ("status/node_state", HISTORY),
        ):
            cib.find(path).append(xml.parse_fragment(text))

    node.change(start)
    return node


def test_an_answer_has_the_warnings_of_the_daemon(running: Node, alice: Path) -> None:
    running.warns = [
        {"severity": "warning", "code": "no-quorum", "element": "configuration", "message": "it may be lost"}
    ]
    with Cluster(running.host, alice) as cluster:
        for items in (cluster.stop("web"), cluster.standby("n2"), cluster.grant("site")):
            assert [(each.code, each.message) for each in items] == [("no-quorum", "it may be lost")]
        running.warns = []
        assert cluster.start("web") == []


def test_a_careful_client_stops_no_other_service(running: Node, alice: Path) -> None:
    with Cluster(running.host, alice, careful=True) as cluster:
        version = cluster.configuration().version
        with pytest.raises(ApiError, match="No other node can run web: it stops") as refused:
            cluster.standby("n1")
        assert refused.value.code == "unsafe"
        with pytest.raises(ApiError, match="web would stop or move"):
            cluster.change("modify", scope="nodes", xml=STANDBY)
        assert cluster.configuration().version == version
        assert [each.message for each in cluster.unmanage("web")] == [
            "The cluster stops protecting web: if it or its node fails, it stays down."
        ]
        assert cluster.stop("web") == [], "stopping the named resource itself needs no warning"
    with Cluster(running.host, alice) as cluster:
        assert cluster.standby("n1") == []


STANDBY = """<node id="1" uname="n1"><instance_attributes id="i"><nvpair id="s" name="standby" value="on"/></instance_attributes></node>"""
