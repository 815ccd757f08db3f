"""Programs that would not get Vigil's commands are found, and no others."""

import os
import random
import subprocess
from pathlib import Path

import pytest
from lxml import etree

from agents.runner import catalog
from agents.runner.paths import AgentPaths
from agents.types import AgentId
from crm.admin.editing.catalogue import Installed
from crm.admin.verbs import calling_programs

AGENT = '<resources><primitive id="a" class="ocf" provider="own" type="agent"/></resources>'


def script(path: Path, text: str) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)
    return path


def found(folder: Path, configuration: str) -> list[str]:
    cib = etree.fromstring(f"<cib><configuration>{configuration}</configuration></cib>")
    calls = calling_programs.of_cluster(
        cib, AgentPaths(ocf_search=(folder,), lsb=folder / "own"), (folder / "commands",)
    )
    return [element.get("id") for element, _ in calls]


def test_the_verdict_is_that_of_a_shell_that_runs_the_agent(tmp_path: Path) -> None:
    ours, theirs = tmp_path / "commands", tmp_path / "sbin"
    script(ours / "crm_node", "echo vigil")
    script(theirs / "crm_node", "echo other")
    settings = [f"PATH={theirs}:$PATH", f'export PATH="${{PATH}}:{theirs}"', f"PATH={tmp_path}", f"PATH='{ours}'"]
    settings += [f"# {theirs}/crm_node", f"DIR={theirs}", "DIR=$HA_SBIN_DIR", f"HA_SBIN_DIR={theirs}"]
    settings += [f": ${{HA_SBIN_DIR:={theirs}}}", f": ${{HA_SBIN_DIR={theirs}}}", f": ${{DIR:={theirs}}}"]
    calls = ["crm_node -n", f"{theirs}/crm_node", f"${{DIR:-{ours}}}/crm_node", '"$HA_SBIN_DIR"/crm_node']
    for seed in range(150):
        rng = random.Random(seed)
        agent = script(tmp_path / "own/agent", "\n".join([*rng.sample(settings, rng.randrange(4)), rng.choice(calls)]))
        ran = subprocess.run([agent], env={"PATH": ours, "HA_SBIN_DIR": ours}, capture_output=True, check=False)
        assert bool(found(tmp_path, AGENT)) == (ran.stdout != b"vigil\n"), agent.read_text()


@pytest.mark.parametrize(
    "configuration",
    [
        AGENT,
        '<resources><template id="t" class="lsb" type="agent"/><group id="g"><primitive id="a" template="t"/></group></resources>',
        '<alerts><alert id="a" path="FILE"/></alerts>',
        '<resources><primitive id="a" class="ocf" provider="vigil" type="Check"><instance_attributes><nvpair name="command" value="FILE -x"/></instance_attributes></primitive></resources>',
    ],
)
def test_a_program_is_named_until_its_path_leads_to_vigil(tmp_path: Path, configuration: str) -> None:
    place = tmp_path / "sbin/cibadmin"
    configuration = configuration.replace("FILE", str(script(tmp_path / "own/agent", f"{place} -Q")))
    assert found(tmp_path, configuration) == ["a"]
    script(tmp_path / "vigil/vigild", "")
    place.parent.mkdir()
    place.symlink_to(script(tmp_path / "vigil/cibadmin", ""))
    assert found(tmp_path, configuration) == []


def test_cron_jobs_units_and_rules_of_sudo_are_read(tmp_path: Path) -> None:
    files = [
        script(tmp_path / "etc/cron.d/nightly", "PATH=/old/sbin\n0 3 * * * root crm_resource --clear --expired"),
        script(tmp_path / "etc/systemd/system/page.service", "ExecStart=-/old/sbin/crm_mon -1"),
        script(tmp_path / "etc/sudoers.d/hana", "ha1adm ALL=(ALL) NOPASSWD: /old/sbin/crm_attribute -n hana_*"),
    ]
    script(tmp_path / "etc/systemd/system/other.service", "Description=like crm_mon\nPIDFile=/run/crm_mon")
    script(tmp_path / "etc/cron.daily/dates", "format = iso8601\n" + "A=/$A$A\n" * 100)
    (tmp_path / "etc/cron.d/noise").write_bytes(random.Random(1).randbytes(10_000))
    os.mkfifo(tmp_path / "etc/cron.d/pipe")
    assert [call.caller for call in calling_programs.of_machine((), tmp_path)] == list(map(str, files))


@pytest.mark.needs("ocf:heartbeat:storage-mon", "ocf:pacemaker:ping")
def test_of_debians_agents_only_three_miss_vigil(tmp_path: Path) -> None:
    primitives = "".join(
        f'<primitive id="{name}" class="ocf" provider="{provider}" type="{name}"/>'
        for provider in ("heartbeat", "pacemaker", "vigil")
        for name in catalog.ocf_agents(AgentPaths(), provider)
    )
    assert found(tmp_path, f"<resources>{primitives}</resources>") == ["rabbitmq-server-ha", "sfex", "storage-mon"]


def test_a_connection_to_a_remote_node_needs_no_package_of_pacemaker(tmp_path: Path) -> None:
    agents = Installed(AgentPaths(ocf_root=tmp_path))
    assert "remote" in agents.types("ocf", "pacemaker")
    described = agents.describe(AgentId.parse("ocf:pacemaker:remote"))
    assert set(described.parameters) == {"server", "port", "reconnect_interval"}
