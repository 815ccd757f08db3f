"""corosync and Pacemaker accept an export, and importing the export gives the same cluster."""

import re
import socket
import subprocess
from pathlib import Path

import generated_settings as generated
import pytest
from lxml import etree

from crm import config as configuration
from crm.cib import xml
from crm.shell.main import start
from crm.workflows.migration.exporting import corosync_conf, pacemaker_cib
from crm.workflows.migration.importing import detect, write

NODES = """
[cluster]
name = "shop"
encryption = "aes-256-gcm"
[node]
name = "a"
{nodes}
[[links]]
mode = "unicast"
port = 5410
[[links]]
mode = "unicast"
port = 5416
priority = 7
[timers]
deadtime_ms = 4000
[quorum]
{quorum}
"""
NODE = '[[nodes]]\nname = "{name}"\nid = {id}\naddresses = ["10.0.0.{id}", "10.1.0.{id}"]\n'
QUORUM = {
    "a pair": ("ab", "two_node = true"),
    "a pair with a majority": ("ab", "two_node = false"),
    "the lowest node decides": ("abcd", "auto_tie_breaker = true"),
    "listed nodes decide": ("abcd", "auto_tie_breaker = true\nauto_tie_breaker_node = [3, 1]"),
    "the last man stands": ("abc", "last_man_standing = true\nlast_man_standing_window_ms = 20000"),
    "an arbiter": (
        "ab",
        '[quorum.tie_breaker]\ntype = "arbiter"\naddress = "10.0.0.99"\ncertificate = "/etc/vigil/arbiter.pem"',
    ),
    "an arbiter with heuristics": (
        "ab",
        '[quorum.tie_breaker]\ntype = "arbiter"\naddress = "10.0.0.99"\ncertificate = "/etc/vigil/arbiter.pem"\nmin_score = 2\n'
        + '[[quorum.tie_breaker.heuristics]]\nprogram = "/bin/true"\ninterval_ms = 9000\ntimeout_ms = 900\ntko = 1\n'
        * 2,
    ),
}


def cluster(names: str, quorum: str) -> configuration.Config:
    nodes = "".join(NODE.format(name=name, id=number) for number, name in enumerate(names, start=1))
    return configuration.loads(NODES.format(nodes=nodes, quorum=quorum))


@pytest.mark.parametrize("case", QUORUM)
def test_an_import_of_the_export_is_the_same_cluster(tmp_path: Path, case: str) -> None:
    config = cluster(*QUORUM[case])
    text, _ = corosync_conf.render(config)
    (tmp_path / "corosync.conf").write_text(text)
    found = write.with_addresses(write.joined(detect.read([tmp_path / "corosync.conf"])), ())
    again = write.vigil_toml(found, "", "a")
    assert (again.cluster_name, again.encryption, again.timers) == (
        config.cluster_name,
        config.encryption,
        config.timers,
    )
    assert (again.nodes, again.quorum) == (config.nodes, config.quorum)
    assert [link.priority for link in again.links] == [0, 7]


@pytest.mark.needs("corosync")
@pytest.mark.parametrize("case", [*QUORUM, *range(60)])
def test_corosync_accepts_the_file(tmp_path: Path, case: str | int) -> None:
    text, _ = corosync_conf.render(cluster(*QUORUM[case]) if isinstance(case, str) else generated.vigil_toml(case))
    # One of the nodes has to be this machine.
    text = re.sub(r" name: (a|n1)\n", f" name: {socket.gethostname()}\n", text)
    (tmp_path / "authkey").write_bytes(bytes(range(256)))
    (tmp_path / "corosync.conf").write_text(text.replace("totem {", f"totem {{\n    keyfile: {tmp_path}/authkey"))
    ran = subprocess.run(
        ["/usr/sbin/corosync", "-t", "-c", tmp_path / "corosync.conf"], capture_output=True, text=True, check=False
    )
    assert ran.returncode == 0, ran.stdout + ran.stderr


def test_a_setting_that_corosync_refuses_is_named() -> None:
    nodes = NODE.format(name="a", id=1) + NODE.format(name="b", id=2)
    quick = NODES.format(nodes=nodes, quorum="").replace("deadtime_ms = 4000", "failover_ms = 200")
    assert "the token is 250 ms" in corosync_conf.render(configuration.loads(quick))[1][0]
    arbiter = QUORUM["an arbiter"][1].replace("10.0.0.99", "[fd00::9]:5000")
    heuristics = '[[quorum.tie_breaker.heuristics]]\nprogram = "test -e ${FILE}"'
    text, lost = corosync_conf.render(cluster("ab", f'{arbiter}\nprefer = "resources"\n{heuristics}'))
    assert "host: fd00::9\n" in text and "tie_breaker: lowest\n" in text
    assert "prefer" in lost[0] and "'test -e ${FILE}' is left out" in lost[1]


def verified(cib: etree._Element) -> subprocess.CompletedProcess[str]:
    command = ["/usr/sbin/crm_verify", "-VV", "--xml-pipe"]
    return subprocess.run(command, input=xml.to_text(cib), capture_output=True, text=True, check=False)


@pytest.mark.needs("/usr/sbin/crm_verify")
@pytest.mark.parametrize("seed", range(20))
def test_pacemaker_accepts_generated_settings_except_for_announced_ones(seed: int) -> None:
    cib, lost = pacemaker_cib.convert(generated.cib(seed))
    for tag, identity in re.findall(r"(\w+) (\S+): Pacemaker's crm_verify may object", "\n".join(lost)):
        element = cib.find(f".//{tag}[@id='{identity}']")
        for name in (
            ("type",) if tag == "node" else ("require-all", "symmetrical", "ordering", "loss-policy", "on-fail")
        ):
            element.attrib.pop(name, "")
        for pair in element.xpath("meta_attributes/nvpair[@name='ordered' or @name='collocated' or @name='requires']"):
            pair.getparent().remove(pair)
    ran = verified(cib)
    assert ran.returncode == 0 and "error" not in ran.stderr, ran.stderr


@pytest.mark.needs("/usr/sbin/crm_verify")
def test_pacemaker_accepts_remote_nodes_guests_and_bundles() -> None:
    ran = verified(pacemaker_cib.convert(xml.load(Path(__file__).parents[5] / "contracts/tools/large.xml"))[0])
    assert ran.returncode == 0, ran.stderr


@pytest.mark.parametrize(
    ("statement", "pairs"),
    [
        ("property no-quorum-policy=Fence", {"no-quorum-policy": "suicide"}),
        ("property transition-delay=2s", {"transition-delay": "2s"}),
        ("property crmd-integration-timeout=9", {"join-integration-timeout": "9"}),
        ("property fencing-action=poweroff", {"stonith-action": "off"}),
        ("property fencing-timeout=PT2M", {"stonith-timeout": "120000ms"}),
        ("op_defaults timeout=PT1M", {"timeout": "60000ms"}),
        ("property load-threshold=70", {"load-threshold": "70%"}),
        ("clone c d meta clone-node-max=2", {"clone-node-max": "2", "globally-unique": "true"}),
        ("clone c d meta clone-node-max=2 globally-unique=no", {"clone-node-max": "1", "globally-unique": "no"}),
    ],
)
def test_a_setting_is_written_as_pacemaker_2_and_3_both_read_it(statement: str, pairs: dict[str, str]) -> None:
    cib, lost = pacemaker_cib.convert(generated.cib_of(f"primitive d ocf:heartbeat:Dummy\n{statement}"))
    assert ({pair.get("name"): pair.get("value") for pair in cib.iter("nvpair")}, lost) == (pairs, [])


STATEMENTS = """
property fencing-enabled=true cut-off-grace=5s
primitive ip ocf:vigil:IPaddr params ip=10.0.0.50 nic=eth0 announce_count=3 op monitor interval=10s
primitive d ocf:heartbeat:Dummy op monitor interval=10s
primitive check ocf:vigil:Check params command=true op monitor interval=10s
primitive pill stonith:fence_vigil_sbd params devices="/dev/disk/by-id/x"
group front ip d meta migration-threshold=3 failure-timeout=1h failure-expiry=each
clone checks check
location here front 100: a
alert mails mail meta probes=true to ops@example.org
"""


@pytest.mark.needs("/usr/sbin/crm_verify")
def test_pacemaker_accepts_the_cib_and_unsupported_features_are_named() -> None:
    cib, lost = pacemaker_cib.convert(generated.cib_of(STATEMENTS))
    ran = verified(cib)
    assert ran.returncode == 0, ran.stdout + ran.stderr
    said = "\n".join(lost)
    for word in ("cut-off-grace", "announce_count", "ocf:vigil:Check", "fence_sbd", "'mail'"):
        assert word in said
    assert cib.find(".//primitive[@id='ip']").get("type") == "IPaddr2"
    assert cib.find(".//nvpair[@name='stonith-enabled']") is not None


def test_the_variable_of_the_other_cluster_commands_names_the_configuration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "elsewhere.toml"
    monkeypatch.setenv("VIGIL_CONFIG", str(path))
    assert start(["export"]) == 1
    assert str(path) in capsys.readouterr().err
