"""A commit succeeds only on the configuration that was read."""

from copy import deepcopy
from functools import partial

import pytest
from lxml import etree

from agents.common.ipc.errors import ApiError
from crm.admin.verbs import lifecycle
from crm.admin.verbs.documents import DocumentTarget
from crm.admin.verbs.target import conditional_commit, read
from crm.cib import xml

CIB = """<cib epoch="3" admin_epoch="0" num_updates="0"><configuration>
    <crm_config/> <nodes/> <constraints/>
    <resources> <primitive id="web" class="ocf" provider="vigil" type="Dummy"/> </resources>
</configuration><status/></cib>"""


def test_white_space_in_a_document_is_no_conflict() -> None:
    target = DocumentTarget(etree.fromstring(CIB), check=False)
    lifecycle.stop(target, "web")
    assert target.load().find(".//nvpair").get("value") == "Stopped"


def test_another_configuration_with_the_same_version_is_a_conflict() -> None:
    target = DocumentTarget(xml.parse(CIB), check=False)
    base = read(target)
    wanted = deepcopy(base)
    lifecycle.set_one(wanted, "web", "target-role", "Stopped")
    target.load().find(".//primitive").set("type", "Stateful")
    with pytest.raises(ApiError, match="another one than was read"):
        conditional_commit(partial(target.call, "cib.apply"), base, wanted)
    assert target.load().find(".//nvpair") is None
