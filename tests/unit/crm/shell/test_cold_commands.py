"""Without the warm process, the two most usual commands load only what they need."""

import os
import subprocess
import sys

import pytest

from crm.shell.commandline import tree
from crm.shell.main import start

CIB = """\
<cib validate-with="pacemaker-3.9" have-quorum="1" dc-uuid="1"><configuration>
<crm_config><cluster_property_set id="o"><nvpair id="v" name="dc-version" value="1"/></cluster_property_set></crm_config>
<nodes><node id="1" uname="n1"/></nodes>
<resources><primitive id="web" class="ocf" provider="site" type="Web">
  <instance_attributes id="p"><nvpair id="w" name="password" value="sesame"/></instance_attributes>
</primitive></resources><constraints/></configuration>
<status><node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member">
  <lrm id="1"><lrm_resources><lrm_resource id="web" class="ocf" provider="site" type="Web">
    <lrm_rsc_op id="web_last_0" operation="start" call-id="1" rc-code="0" op-status="0" interval="0"
      transition-key="1:1:0:00000000-0000-0000-0000-000000000000"/>
  </lrm_resource></lrm_resources></lrm>
</node_state></status></cib>
"""
# The status of a running cluster needs more than that of a file, so this program stands in for the daemon.
PROGRAM = f"""
import atexit, sys
from crm.api.client import Client
from crm.shell.forkserver.commands import main
answers = {{"cib.query": {{"xml": {CIB!r}}}, "status": {{"dc": "n1", "quorum": {{"quorate": True}}}}}}
Client.call = lambda _, method, **given: answers[method]
atexit.register(lambda: print(*sys.modules, file=sys.stderr))
del sys.argv[0]
main()
"""
NEVER = {"asyncio", "ssl", "subprocess", "typer", "pydantic", "rich", "importlib.metadata", "crm.policy.schedule"}


@pytest.mark.parametrize(
    ("line", "shown", "unneeded"),
    [
        ("status", "health:", {"crm.admin.editing.configuration"}),
        ("configure show", "primitive web", {"crm.admin.commands", "crm.policy.state"}),
        ("cfg show xml web", "<primitive", {"crm.admin.commands", "crm.policy.state"}),
    ],
)
def test_nothing_heavy_is_loaded(tmp_path, line, shown, unneeded):
    environment = {"PATH": os.environ["PATH"], "VIGIL_RUN_DIR": str(tmp_path)}
    command = [sys.executable, "-c", PROGRAM, "crm", *line.split()]
    ran = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert ran.returncode == 0, ran.stderr
    assert shown in ran.stdout
    loaded = set(ran.stderr.split())
    assert "agents.common.process.dataclass_cache" in loaded
    assert not loaded & (NEVER | unneeded)


@pytest.mark.parametrize("text", [CIB, "<cib"], ids=["good", "damaged"])
@pytest.mark.parametrize("words", ["", "web", "xml web", "type:node", "changed", "help", "no such", "w\x01", "--force"])
def test_configure_show_does_the_same_without_the_tree(tmp_path, capsys, text, words):
    (tmp_path / "cib.xml").write_text(text)
    line = ["--cib", str(tmp_path / "cib.xml"), "configure", "show", *words.split()]
    assert (start(line), capsys.readouterr()) == (tree.run(line), capsys.readouterr())


def test_the_first_help_loads_no_level():
    ran = subprocess.run([sys.executable, "-c", PROGRAM, "crm", "--help"], capture_output=True, text=True, check=True)
    assert "Every day:" in ran.stdout
    assert [each for each in ran.stderr.split() if each.startswith(("crm.shell.commands.", "rich"))] == []
