"""The example of docs/guide/placement.md ends as the page says."""

import re
from pathlib import Path

import pytest

from crm.admin.manual import topics
from crm.cib import xml
from crm.shell.commandline.tree import run
from crm.shell.tools import crm_simulate

CIB = (
    '<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1"><configuration><crm_config/>'
    '<nodes><node id="1" uname="alpha"/><node id="2" uname="beta"/></nodes><resources/><constraints/></configuration><status/></cib>'
)


@pytest.mark.parametrize(("stickiness", "nodes"), [(60, {"beta"}), (40, {"alpha"})])
def test_the_stickiness_of_the_members_adds_up(stickiness: int, nodes: set[str], tmp_path: Path) -> None:
    example = re.findall(
        r"(?m)^    ((?:group|location|rsc_defaults) .*)", topics.pages()["guide/placement"].read_text()
    )
    statements = [
        "property fencing-enabled=false",
        "primitive ip ocf:vigil:Dummy",
        "primitive web ocf:vigil:Dummy",
        *example,
    ]
    cib, text = tmp_path / "cib.xml", tmp_path / "site.crm"
    cib.write_text(CIB)
    text.write_text("\n".join(statements).replace("=60", f"={stickiness}"))
    assert run(["--cib", str(cib), "configure", "load", "update", str(text)]) == 0
    for node in ("beta", "alpha"):
        assert crm_simulate.main(["-x", str(cib), "-S", "--node-up", node, "-O", str(cib)]) == 0
    assert set(xml.parse(cib.read_bytes()).xpath("//node_state[.//lrm_rsc_op[@operation='start']]/@uname")) == nodes
