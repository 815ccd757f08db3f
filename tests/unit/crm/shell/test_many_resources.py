"""The work of a command grows with the number of resources, and not with its square."""

from collections.abc import Callable
from pathlib import Path

import pytest
from call_count import calls
from lxml import etree

from crm.admin.verbs import resources
from crm.admin.verbs.documents import FileTarget
from crm.health.status.headline import shown_notices
from crm.health.status.read import read
from crm.policy.explain import MAX_CONFLICTS, explain_each, explain_text
from crm.policy.schedule import schedule
from crm.policy.simulate import execute
from crm.shell.commandline.tree import run as crm
from crm.shell.shell import Shell

NOW = 1_800_000_000
NODES = (1, 2)
STOPPED = '<meta_attributes id="{0}-m"><nvpair id="{0}-r" name="target-role" value="Stopped"/></meta_attributes>'


def cluster(running: int, stopped: int, banned: int) -> etree._Element:
    """Return an idle cluster. Each `banned` resource has one constraint for each node."""
    primitive = '<primitive id="{}" class="ocf" provider="vigil" type="Dummy">{}</primitive>'
    defined = [primitive.format(f"banned{number}", "") for number in range(banned)]
    defined += [primitive.format(f"running{number}", "") for number in range(running)]
    defined += [primitive.format(f"off{number}", STOPPED.format(f"off{number}")) for number in range(stopped)]
    bans = [
        f'<rsc_location id="ban{number}-{node}" rsc="banned{number}" node="n{node}" score="-INFINITY"/>'
        for number in range(banned)
        for node in NODES
    ]
    nodes = "".join(f'<node id="{node}" uname="n{node}"/>' for node in NODES)
    states = "".join(
        f'<node_state id="{node}" uname="n{node}" in_ccm="true" crmd="online" join="member" expected="member"/>'
        for node in NODES
    )
    cib = etree.fromstring(
        '<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1" dc-uuid="1">'
        '<configuration><crm_config><cluster_property_set id="o"><nvpair id="f" name="stonith-enabled" value="false"/>'
        f"</cluster_property_set></crm_config><nodes>{nodes}</nodes><resources>{''.join(defined)}</resources>"
        f"<constraints>{''.join(bans)}</constraints></configuration><status>{states}</status></cib>"
    )
    execute(cib, schedule(cib, NOW), NOW)
    return cib


COMMANDS: dict[str, Callable[[Path], object]] = {
    "crm status": lambda file: crm(["--cib", str(file), "status"], Shell()),
    "notices of crm status": lambda file: shown_notices(read(etree.fromstring(file.read_bytes()), None, NOW)),
    "crm configure verify": lambda file: crm(["--cib", str(file), "configure", "verify"], Shell()),
    "crm_resource --why": lambda file: resources.why(FileTarget(str(file)), None, None),
}


@pytest.mark.parametrize("command", COMMANDS)
def test_twice_as_many_resources_need_about_twice_as_many_calls(command: str, tmp_path: Path) -> None:
    file = tmp_path / "cib.xml"
    needed = []
    for size in (1, 1, 100, 200):  # The first run loads modules.
        file.write_bytes(etree.tostring(cluster(running=size, stopped=size, banned=1)))
        needed.append(calls(lambda: COMMANDS[command](file)))
    _, fixed, few, many = needed
    assert 1.5 < (many - fixed) / (few - fixed) < 2.1


def test_the_first_resources_of_a_long_answer_get_their_conflicts() -> None:
    cib = cluster(running=1, stopped=0, banned=MAX_CONFLICTS + 1)
    names = [f"banned{number}" for number in range(MAX_CONFLICTS + 1)]
    *first, last = explain_each(cib, names, None, NOW)
    assert first == [explain_text(cib, name, None, NOW) for name in names[:-1]]
    assert all("together leave no node" in text for text in first)
    assert f"ban{MAX_CONFLICTS}-1" in last and "together leave no node" not in last
