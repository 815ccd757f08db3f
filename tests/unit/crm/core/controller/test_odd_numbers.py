"""Texts that look like numbers but are invalid. An exception in the controller would end the crm of every node."""

import pytest
from lxml import etree

from crm.cib import xml
from crm.cib.connections import MAX_REPLICAS, containers
from crm.cib.lenient import parse_score
from crm.core.attributes import values
from crm.core.controller import failures, properties
from crm.core.fencing.configuration import read_configuration
from crm.daemon.controller.tiebreak_facts import weight

ODD = ("²", "--5", "+-5", "9" * 5000, "-" + "9" * 5000, "1_000", "1e9", "", " ", "%")
OPTIONS = ("node-action-limit", "load-threshold", "fencing-max-attempts", "pe-input-series-max", "fencing-budget")


def document(value: str) -> etree._Element:
    """Return a CIB with this value wherever a number is expected."""
    root = xml.empty()
    options = etree.SubElement(xml.ensure_section(root, "crm_config"), "cluster_property_set", {"id": "o"})
    for name in OPTIONS:
        etree.SubElement(options, "nvpair", {"id": name, "name": name, "value": value})
    device = etree.SubElement(
        xml.ensure_section(root, "resources"), "primitive", {"id": "d", "class": "stonith", "type": "fence_x"}
    )
    meta = etree.SubElement(device, "meta_attributes", {"id": "m"})
    etree.SubElement(meta, "nvpair", {"id": "p", "name": "priority", "value": value})
    topology = xml.ensure_section(root, "fencing-topology")
    etree.SubElement(topology, "fencing-level", {"id": "l", "index": value, "target": "n1", "devices": "d"})
    return root


@pytest.mark.parametrize("value", ODD)
def test_an_invalid_number_counts_as_absent(value: str) -> None:
    root = document(value)
    assert properties.node_action_limit(root) == 0
    assert properties.load_threshold_percent(root) == 80
    assert properties.fencing_max_attempts(root) == 10
    assert properties.input_series_max(root, "input") == 4000
    assert failures.increment(value) == "1"
    priority = parse_score(value) or 0  # as the policy engine reads it
    assert weight(root, ["d"]) == max(0, priority)
    known = read_configuration(root, {}, 0)
    assert [device.priority for device in known.devices] == [priority]
    assert known.levels == ()


@pytest.mark.parametrize(("replicas", "counted"), [("3", 3), ("100000000", MAX_REPLICAS), ("9" * 5000, MAX_REPLICAS)])
def test_a_bundle_with_too_many_replicas_keeps_no_node_busy(replicas: str, counted: int) -> None:
    root = xml.empty()
    bundle = etree.SubElement(xml.ensure_section(root, "resources"), "bundle", {"id": "b"})
    etree.SubElement(bundle, "podman", {"image": "i", "replicas": replicas})
    etree.SubElement(bundle, "primitive", {"id": "p"})
    assert len(containers(root)) == counted


def test_a_counter_with_thousands_of_digits_stays_within_the_scores() -> None:
    assert values.evaluate("value+=" + "9" * 5000, "1") == "INFINITY"
    assert values.evaluate("value++", "-" + "9" * 5000) == "-999999"
