"""Nodes of a cluster at a mock provider. Each has a mock of its daemon and of its interface."""

import subprocess

import pytest
from lxml import etree

from agents.common.ipc.errors import NOT_FOUND, ApiError
from agents.common.net import routed
from agents.network.cloud import agent, machine
from agents.network.cloud.cluster import Cluster
from agents.providers.table import FENCE_AGENT
from agents.sdk.contract import perform
from tests import mock_provider


class Daemon:
    def __init__(self, site, node):
        self.site, self.node = site, node

    def call(self, method, **given):
        site = self.site
        site.calls.append((method, given))
        match method:
            case "membership":
                return {"node": self.node}
            case "cib.query":
                return {"xml": site.resources(self.node)}
            case "secret.get" if site.credential is None:
                raise ApiError(NOT_FOUND, "this node has no secret value for it")
            case "secret.get":
                return {"value": site.credential}
            case "attribute.query":
                return {"values": {node: dict(own) for node, own in site.attributes.items()}}
            case "attribute.update":
                site.attributes.setdefault(given["node"], {})[given["name"]] = given["value"]
        return {}


class Site:
    def __init__(self, mock, folder, monkeypatch):
        self.mock, self.faults, self._folder, self._patch = mock, mock.project.faults, folder, monkeypatch
        self.credential, self.has_account = mock.dialect.credential, True
        self.calls, self.attributes, self.configured = [], {}, {}
        self.carried = set()
        self.node = ""
        monkeypatch.setattr(machine, "operate", self._operate)
        monkeypatch.setattr(agent.CloudAddress, "programs", ())
        monkeypatch.setattr(routed, "find_way", lambda ip: routed.Way("eth0"))
        monkeypatch.setattr(agent, "Cluster", lambda: Cluster(Daemon(self, self.node)))
        monkeypatch.setattr(agent, "SILENCE_S", 0)

    def resources(self, node):
        root = etree.Element("resources")
        found = {name: (kind, {"ip": ip}) for name, (kind, ip) in self.configured.items()}
        if self.has_account:
            found["fence"] = FENCE_AGENT, self.mock.parameters(node) | {"password": "lrm://"}
        for name, (kind, parameters) in found.items():
            holder = etree.SubElement(etree.SubElement(root, "primitive", id=name, type=kind), "instance_attributes")
            for key, value in parameters.items():
                etree.SubElement(holder, "nvpair", name=key, value=value)
        return etree.tostring(root, encoding="unicode")

    def on(self, node):
        """Let the following calls happen on a node, and return its cluster."""
        self.node = node
        self._patch.setenv("HA_RSCTMP", str(self._folder / node))
        return Cluster(Daemon(self, node))

    def act(self, node, action, ip, interval_ms=0):
        self.on(node)
        self._patch.setenv("OCF_RESKEY_ip", ip)
        self._patch.setenv("OCF_RESKEY_CRM_meta_interval", str(interval_ms))
        return perform(agent.CloudAddress, action)

    def count_requests(self):
        return self.mock.project.requests.total()

    def _operate(self, action, ip, nic=""):
        place = self.node, ip
        {"start": self.carried.add, "stop": self.carried.discard, "monitor": len}[action](place)
        return subprocess.CompletedProcess((), 7 if action == "monitor" and place not in self.carried else 0, "", "")


@pytest.fixture(params=["hetzner", "aws"])
def site(request, tmp_path, monkeypatch):
    with mock_provider.serve(request.param) as mock:
        yield Site(mock, tmp_path, monkeypatch)
