"""Prometheus judges the shipped rules and the dashboard. Each test begins with clusters that raise no alert."""

import json
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from conftest import LabCluster, make_labs
from prometheus_server import RULES, SHIPPED, Prometheus, watching

from crm.shell.lab import cluster
from crm.shell.lab.layout import TieBreaker, Timers

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces", "nft", "prometheus", "promtool")]

NEVER_LATE = Timers(keepalive_ms=500, warntime_ms=5000, deadtime_ms=8000, initdead_ms=30_000)
SITE = """
property stonith-action=off
op_defaults timeout=120s
primitive power stonith:fence_vigil_lab params ip={address} ipport={port} pcmk_host_list="n1 n2"
primitive web ocf:vigil:Dummy params state=/run/web op monitor interval=3s
"""
TICKET = "primitive shop ocf:vigil:Dummy\nrsc_ticket needs T: shop loss-policy=stop"
REDIS = """
primitive db ocf:heartbeat:redis params config=/etc/db.conf \\
    op monitor interval=60s role=Promoted op monitor interval=61s role=Unpromoted
primitive delay ocf:vigil:Replication params resource=db service=redis op monitor interval=5s
clone dbs db meta promotable=true notify=true
clone delays delay
"""
REDIS_FILE = "bind 0.0.0.0\nprotected-mode no\ndir /var/lib/redis\nrepl-diskless-sync-delay 0\n"
PANELS = json.loads((SHIPPED / "vigil.dashboard.json").read_text())["panels"]
QUERIES = [target["expr"] for panel in PANELS for target in panel["targets"]]


def sh(lab: LabCluster, node: str, script: str) -> str:
    ran = cluster.run(lab.lab, node, ["sh", "-ec", script], input="", text=True, capture_output=True)
    assert ran.returncode == 0, f"{script}: {ran.stdout}{ran.stderr}"
    return str(ran.stdout)


@contextmanager
def dropped(lab: LabCluster, node: str, packets: str) -> Iterator[None]:
    chain = "add chain ip fault in { type filter hook input priority 0; }"
    sh(lab, node, f"nft 'add table ip fault; {chain}; add rule ip fault in iif != lo {packets} drop'")
    try:
        yield
    finally:
        sh(lab, node, "nft delete table ip fault")


def with_service(lab: LabCluster) -> LabCluster:
    lab.configure(SITE.format(address=lab.lab.power_address, port=lab.lab.power_port()))
    lab.wait_idle("n1")
    return lab


def test_each_rule_is_valid_documented_and_provoked_here() -> None:
    subprocess.run(["promtool", "check", "rules", SHIPPED / "vigil.rules.yml"], check=True)
    alerts = set(re.findall(r"alert: (\w+)", RULES))
    assert alerts == set(re.findall(r'\.fires\("(\w+)"', Path(__file__).read_text()))
    documented = (SHIPPED / "../../docs/reference/metrics.md").read_text().partition("## Alert rules")[2]
    assert alerts == set(re.findall(r"(?m)^\| `(\w+)`", documented))


@pytest.mark.extended
@pytest.mark.parametrize(("severity", "firing"), [("error", 1), ("warning", 0)])
def test_a_lost_quorum_is_critical_only_if_the_services_need_it(severity: str, firing: int, tmp_path: Path) -> None:
    values = {
        'ha_cluster_corosync_quorate{instance="a"}': 0,
        'vigil_info{instance="a", cluster="c", node="n1"}': 1,
        f'vigil_finding{{instance="a", code="no-quorum", severity="{severity}"}}': 1,
    }
    alerts = 'count(ALERTS{alertname="NoQuorum", alertstate="firing"}) or vector(0)'
    case = {
        "interval": "1m",
        "input_series": [{"series": series, "values": f"{value}+0x5"} for series, value in values.items()],
        "promql_expr_test": [{"expr": alerts, "eval_time": "4m", "exp_samples": [{"labels": "{}", "value": firing}]}],
    }
    (tmp_path / "case").write_text(json.dumps({"rule_files": [str(SHIPPED / "vigil.rules.yml")], "tests": [case]}))
    ended = subprocess.run(["promtool", "test", "rules", tmp_path / "case"], capture_output=True, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr


class TestFaultsThatAreRepaired:
    @pytest.fixture(scope="class")
    @staticmethod
    def labs() -> Iterator[tuple[LabCluster, LabCluster]]:
        """Provide two sites. The second one waits for the ticket."""
        with make_labs() as make:
            main = with_service(make("main", timers=NEVER_LATE))
            spare = make("spare", nodes=1, tie_breaker=TieBreaker.NONE, timers=NEVER_LATE)
            spare.configure(f"property stonith-enabled=false\n{TICKET}")
            main.configure(TICKET)
            sh(main, "n1", "crm --force --wait site ticket grant T")
            yield main, spare

    @pytest.fixture(scope="class")
    @staticmethod
    def prometheus(labs: tuple[LabCluster, ...], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Prometheus]:
        with watching(tmp_path_factory.mktemp("prometheus"), labs) as made:
            made.is_quiet()
            yield made

    @pytest.fixture
    def lab(self, labs: tuple[LabCluster, ...], prometheus: Prometheus) -> Iterator[LabCluster]:
        yield labs[0]
        prometheus.is_quiet()

    @pytest.mark.extended
    def test_a_service_fails_can_run_nowhere_and_is_stopped(self, lab: LabCluster, prometheus: Prometheus) -> None:
        sh(lab, lab.place("web"), "rm /run/web")
        prometheus.fires("ResourceFailed", cluster="main", subject="web")
        sh(lab, "n1", "crm resource cleanup web; crm -F -w configure location nowhere web rule -inf: not_defined pingd")
        prometheus.wait('absent(ALERTS{alertname="ResourceFailed"})')
        prometheus.fires("ServiceDown", cluster="main", subject="web")
        prometheus.fires("NeedsAttention", cluster="main")
        sh(lab, "n1", "crm resource stop web")
        prometheus.is_quiet()
        sh(lab, "n1", "crm configure delete nowhere; crm --wait resource start web")

    @pytest.mark.extended
    def test_tickets(self, lab: LabCluster, labs: tuple[LabCluster, ...], prometheus: Prometheus) -> None:
        sh(labs[1], "n1", "crm --force site ticket grant T")
        prometheus.fires("TicketAtTwoSites", ticket="T")
        sh(labs[1], "n1", "crm --force site ticket revoke T")
        sh(lab, "n1", "crm --force site ticket standby T")
        prometheus.fires("TicketNowhere", ticket="T")
        sh(lab, "n1", "crm --force site ticket activate T")

    @pytest.mark.extended
    def test_a_link_and_the_tie_breaker_fall_silent(self, lab: LabCluster, prometheus: Prometheus) -> None:
        file = lab.lab.config("n1")
        text = re.sub(r'addresses = \["([\d.]+):\d+"', r'\g<0>, "\1"', file.read_text())
        file.write_text(text.replace("[timers]", '[[links]]\nmode = "unicast"\nport = 5416\n\n[timers]'))
        sh(lab, "n1", "crm cluster reload")
        prometheus.wait('sum(vigil_link_up{link="1"}) == 2')
        with dropped(lab, "n2", "udp dport 5416"):
            prometheus.fires("LinkDown", node="n2", peer="n1", link="1")
        with dropped(lab, "n2", "ip saddr 10.77.0.254"):
            prometheus.fires("TieBreakerDown", node="n2", type="ping")
            prometheus.fires("ClusterError", code="next-fault-risk")
            quorum = json.loads(sh(lab, "n2", "crm cluster quorum --json"))
        assert "n2" in quorum["tie_breaker"]["silent_at"]
        assert quorum["needed_votes"] == 1 and re.search(r"Quorum: +1\n", sh(lab, "n1", "corosync-quorumtool -s"))
        prometheus.wait('max(ha_cluster_corosync_quorum_votes{type="quorum"}) == 1')

    @pytest.mark.extended
    @pytest.mark.needs("redis-server", "ocf:heartbeat:redis")
    def test_a_standby_falls_behind_and_every_panel_has_data(self, lab: LabCluster, prometheus: Prometheus) -> None:
        for node in lab.lab.nodes:
            sh(lab, node, f"echo '{REDIS_FILE}' > /etc/db.conf; chmod 644 /etc/db.conf")
        lab.configure(REDIS)
        prometheus.wait('vigil_replica_state{state="follows"} == 1')
        prometheus.is_quiet()
        (standby,) = (node for node in lab.lab.nodes if sh(lab, node, "redis-cli role").startswith("slave"))
        with dropped(lab, standby, "tcp sport 6379"):
            sh(lab, lab.other(standby), f"redis-cli set row {'x' * 5000}")
            prometheus.wait(f'max_over_time(vigil_replica_lag_bytes{{node="{standby}"}}[10m]) > 5000')
            prometheus.fires("ReplicaAtRisk", subject="dbs")
        # A disabled service is a finding, so now no panel is empty.
        sh(lab, "n1", "crm resource stop web")
        for query in QUERIES:
            prometheus.wait(query.replace("$cluster", "main"), lambda found: bool(found) and "(none)" not in str(found))
            prometheus.wait(query.replace("$cluster", "spare"))
            assert prometheus.query(query.replace("$cluster", "unknown")) == []
        sh(lab, "n1", "crm resource start web; crm --force --wait resource stop delays dbs")


@pytest.mark.extended
def test_a_cluster_falls_apart(make_lab: Callable[..., LabCluster], tmp_path: Path) -> None:
    timers = Timers(keepalive_ms=500, warntime_ms=2000, deadtime_ms=25_000, initdead_ms=30_000)
    lab = with_service(make_lab(timers=timers))
    with watching(tmp_path, [lab]) as prometheus:
        prometheus.is_quiet()

        def silent_ms() -> int:
            with cluster.api(lab.lab, "n1") as client:
                return int(client.call("messaging.query", name="links")["peers"][0]["silent_ms"])

        while not prometheus.query('ALERTS{alertname="HeartbeatsLate"} or vigil_peer_late_total > 9'):
            with dropped(lab, "n1", "ip saddr 10.77.0.2"):
                lab.wait(lambda: silent_ms() > 3000, "n2 is still heard")
            lab.wait(lambda: silent_ms() < 1000, "n2 is not heard again")
        prometheus.fires("HeartbeatsLate")

        sh(lab, "n1", "crm --force --wait resource param power set ipport 1")
        prometheus.fires("FencingAtRisk", subject="power")
        dc = json.loads(sh(lab, "n1", "crm status --json"))["dc"]
        survivor = lab.other(dc)
        lab.ask("crash", node=dc)
        prometheus.fires("HealthUnknown", node=survivor)
        prometheus.fires("NoMetrics")
        prometheus.fires("NodeUnclean", subject=dc)
        prometheus.fires("FencingFailed", target=dc)
        prometheus.wait(f'min_over_time(vigil_fencing_total{{target="{dc}", action="off", result="failed"}}[1h]) == 0')
        sh(lab, survivor, f"crm --force node clearstate {dc}")
        prometheus.fires("NodeOffline", subject=dc)
        lab.ask("crash", node=survivor)
        prometheus.fires("NoCluster")
        lab.ask("power-on", node=survivor)  # After a boot, it waits for the other node.
        prometheus.fires("NoQuorum", node=survivor)
