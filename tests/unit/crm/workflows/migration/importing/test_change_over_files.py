"""What an import of keepalived prepares for the change-over, and when it ends with an error."""

import subprocess
import sys
from pathlib import Path

import pytest

from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.api.status_answer import StatusAnswer
from crm.cib import xml
from crm.health.status.read import read
from crm.workflows.migration.importing import detect, write
from crm.workflows.migration.keepalived import speakers
from crm.workflows.migration.keepalived.folder import ChangeOver


def instance(more: str = "", address: str = "192.0.2.1", number: int = 51) -> str:
    addresses = f"virtual_ipaddress {{\n{address}\n}}"
    return f"vrrp_instance A{number} {{\ninterface eth0\nvirtual_router_id {number}\n{more}\n{addresses}\n}}\n"


def imported(folder: Path, *texts: str) -> tuple[Configuration, ChangeOver]:
    paths = [folder / f"n{number}.conf" for number in range(1, len(texts) + 1)]
    for path, text in zip(paths, texts, strict=True):
        path.write_text(text)
    found = write.joined(detect.read(paths))
    site = Configuration(xml.empty())
    site.apply(parse("node 1: n1\nnode 2: n2\n" + write.site_crm(found)), Mode.UPDATE)
    assert found.change_over is not None
    return site, ChangeOver.read(found.change_over.text())


def test_vrrp_is_off_until_asked_for_and_leaves_nothing_behind(tmp_path: Path) -> None:
    secret = 'authentication {\nauth_type PASS\nauth_pass "a b$c"\n}\n'
    second = instance(address="192.0.2.2", number=52)
    site, change = imported(tmp_path, instance(secret + "priority 150") + second, instance(secret + "nopreempt"))
    before = site.text()
    assert "VRRP" not in before and not change.obstacles and not change.doubts
    speakers.switch_on(site, change)
    given = speakers.resources(site.root, "VRRP", "n2")["vrrp-A51"]
    assert (given["instances"], given["password"]) == ("id=51 nic=eth0 addresses=192.0.2.1 preempt=0", "'a b$c'")
    assert speakers.states(site.root, "n2") == {"vrrp-A51": ""}
    speakers.switch_off(site, change)
    assert site.text() == before


def test_health_advises_the_next_step_and_no_invitation(tmp_path: Path) -> None:
    site, change = imported(tmp_path, instance(), instance())
    speakers.switch_on(site, change)
    findings = read(site.root, StatusAnswer.decode({"nodes": [{"name": "n3"}]}), 0).verdict.findings
    remedies = {each.code.value: each.remedy for each in findings}
    assert all("crm takeover keepalived" in remedies[code] for code in ("vrrp-on", "node-never-joined"))


@pytest.mark.parametrize(
    ("more", "said", "can_be_forced"),
    [
        ("authentication {\nauth_type AH\nauth_pass x\n}", "auth_type AH", False),
        ("auth_hmac {\nkey 1 file:/etc/key\nactive_key 1\n}", "line 4: vrrp_instance A51 has auth_hmac", False),
        ("auth_hmac { key 1 file:/etc/key mode permissive }", "has auth_hmac", False),
        ("authentication {\nauth_type PASS\nauth_pass ${_ENV PASS}\n}", "line 6: the line needs keepalived's", False),
        ("unicast_peer {\n${_ENV PEER}\n}", "line 5: the line needs keepalived's environment", False),
        ("priority ${_ENV PRIORITY}", "line 4: the line needs keepalived's environment", False),
        ("advert_int ${_ENV INTERVAL}", "line 4: the line needs keepalived's environment", False),
        ("version 4", "expected a number from 2 to 3", False),
        ("authentication {\nauth_type PASS\nauth_pass x\n}", "auth_pass of A51 differs", True),
        ("advert_int 2", "advert_int of A51 differs", True),
        ("no_accept", "line 4: no_accept", True),
        ("unicast_peer {\n192.0.2.8\n192.0.2.9\n}", "whose file was not imported", True),
    ],
)
def test_what_stands_in_the_way_is_named(tmp_path: Path, more: str, said: str, can_be_forced: bool) -> None:
    _, change = imported(tmp_path, instance(more), instance())
    assert said in "\n".join(change.doubts if can_be_forced else change.obstacles)


@pytest.mark.parametrize(
    ("more", "address", "wanted"),
    [
        ("use_vmac", "192.0.2.1", ("00:00:5e:00:01:33", "vrrp.51")),
        ("use_vmac front", "2001:db8::1", ("00:00:5e:00:02:33", "front")),
        ("use_vmac netlink_notify_msg group 7", "192.0.2.1", ("00:00:5e:00:01:33", "vrrp.51")),
        ("use_vmac name group", "192.0.2.1", ("00:00:5e:00:01:33", "group")),
        ("use_vmac front 02:0:0:0:A", "192.0.2.1", ("02:00:00:00:0a:33", "front")),
        ("use_vmac", "192.0.2.1 dev eth1", (None, None)),
        ("use_vmac\nuse_vmac_addr", "192.0.2.1 dev eth1", ("00:00:5e:00:01:33", "vrrp1.51")),
    ],
)
def test_use_vmac_becomes_parameters(tmp_path: Path, more: str, address: str, wanted: tuple[str | None, ...]) -> None:
    site, _ = imported(tmp_path, *[instance(more, address)] * 2)
    (given,) = speakers.resources(site.root, "IPaddr").values()
    assert (given.get("vmac"), given.get("vmac_name")) == wanted


def test_unread_input_is_an_error_unless_it_is_forced(tmp_path: Path) -> None:
    (tmp_path / "keepalived.conf").write_text("include gone.conf\n" + instance(address="192.0.2.x"))
    command = [str(Path(sys.executable).with_name("crm")), "import", "keepalived.conf", "--to", "new"]
    ended = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert ended.returncode == 1 and not (tmp_path / "new").exists()
    assert "line 1: include gone.conf" in ended.stderr and "line 7: 192.0.2.x" in ended.stderr
    assert subprocess.run([*command, "--force"], cwd=tmp_path, capture_output=True, check=False).returncode == 0
