"""Clients demand the parameters that the metadata of a fence agent calls required."""

import subprocess

import pytest
from lxml import etree

from agents.types import AgentId
from crm.admin.verbs import agents


@pytest.mark.needs("/usr/sbin/crm_resource", "fence_virsh")
def test_the_same_parameters_are_required_as_with_pacemaker() -> None:
    required = etree.XPath("//parameter[@required='1']/@name")
    theirs = subprocess.check_output(["/usr/sbin/crm_resource", "--show-metadata", "stonith:fence_virsh"])
    ours = agents.metadata(AgentId.parse("stonith:fence_virsh"))
    assert required(etree.fromstring(ours)) == required(etree.fromstring(theirs)) != []
