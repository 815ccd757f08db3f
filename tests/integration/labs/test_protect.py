"""`crm protect` and `crm unprotect` on two machines with systemd. Each test has its own units, port and address."""

import json
from collections.abc import Iterator

import pytest
from conftest import LabCluster, make_labs

from agents.runner.systemd import guard
from crm.admin.editing.configuration import Configuration
from crm.admin.verbs.target import read
from crm.config import credentials
from crm.config.certificates import Role
from crm.shell.lab import cluster
from crm.workflows.protect import release

pytestmark = [pytest.mark.integration, pytest.mark.needs("namespaces", "systemd")]
SERVER = "/usr/bin/python3 -m http.server --directory /usr/share/doc"
WORKER = "[Service]\nExecStart=/bin/sleep 9999\n"
AT_BOOT = "[Install]\nWantedBy=multi-user.target\n"


class Site(LabCluster):
    def sh(self, node: str, line: str, code: int | None = 0, text: str = "") -> str:
        ended = cluster.run(
            self.lab, node, ["sh", "-c", f"exec 2>&1; {line}"], input=text, text=True, capture_output=True
        )
        assert code in (None, ended.returncode), f"{line}: {ended.stdout}"
        return str(ended.stdout).strip()

    def install(self, path: str, text: str, *nodes: str) -> None:
        for node in nodes or self.lab.nodes:
            self.sh(node, f"cd /etc/systemd/system && cat > {path} && systemctl daemon-reload", text=text)

    def shows(self, node: str, unit: str, *names: str) -> list[str]:
        return self.sh(node, "; ".join(f"systemctl show -P {name} {unit}" for name in names)).split()

    def serve(self, node: str, unit: str, port: int) -> list[str]:
        self.sh(node, f"systemctl enable --now {unit}")
        self.wait(lambda: bool(self.sh(node, f"ss -Hltn sport = {port}")), f"{unit} does not listen")
        return self.shows(node, unit, "MainPID")

    def ip(self, number: int) -> str:
        return f"{self.lab.service_address.rpartition('.')[0]}.{number}"


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    with make_labs() as make:
        made = make("protect", systemd=True, kind=Site)
        assert isinstance(made, Site)
        lab = made.lab
        made.configure(
            f"property stonith-enabled=true\nprimitive power stonith:fence_vigil_lab params ip={lab.power_address} "
            f'ipport={lab.power_port()} pcmk_host_list="n1 n2" op monitor interval=60s\n'
        )
        made.wait_idle("n1")
        yield made


@pytest.fixture(autouse=True)
def no_leftovers(site: Site) -> Iterator[None]:
    """End the units that a test has given back. The next test would find them as companions with the same program."""
    yield
    each = 'u=${file##*/}; test -e "$file.d/' + guard.START + '" || systemctl -q disable --now "$u"'
    for node in site.lab.nodes:
        site.sh(node, f"for file in $(grep -ls http.server /etc/systemd/system/*.service); do {each}; done")


def test_a_running_unit_goes_to_the_cluster_and_back_without_a_restart(site: Site) -> None:
    site.install("shop.service", f"[Service]\nExecStart={SERVER} 8080\nRestart=always\nTimeoutStopSec=3min\n{AT_BOOT}")
    site.sh("n1", "systemctl enable shop")
    pid, ip = site.serve("n2", "shop", 8080), site.ip(150)
    command = f"crm protect shop.service --ip {ip} --check http://localhost:8080/"
    assert "timeout=210s" in site.sh("n1", f"{command} --preview")
    assert site.shows("n2", "shop", "UnitFileState") == ["enabled"]

    assert f"n1 gets an answer from http://{ip}:8080/" in site.sh("n1", command)
    assert site.shows("n2", "shop", "MainPID", "UnitFileState", "Restart") == [*pid, "disabled", "no"]
    assert site.shows("n1", "shop", "ActiveEnterTimestampMonotonic", "UnitFileState") == ["0", "disabled"]
    assert "shop: unchanged" in site.sh("n2", command)
    assert '"changed": false,\n  "good": true' in site.sh("n2", f"{command} --json")
    assert "unchanged" not in site.sh("n1", "crm protect shop --check tcp://localhost:8080")

    site.sh("n1", "crm -w resource refresh shop")
    assert site.place("shop-check") == "n2"

    assert f"n2 keeps {ip}" in site.sh("n1", "crm unprotect shop")
    site.wait_idle("n1")
    assert "shop" not in site.sh("n1", "cibadmin -Q")
    assert site.shows("n2", "shop", "MainPID", "UnitFileState", "Restart") == [*pid, "enabled", "always"]
    assert site.shows("n1", "shop", "ActiveEnterTimestampMonotonic", "UnitFileState") == ["0", "disabled"]


def assert_skipped(site: Site, node: str, *units: str) -> None:
    site.sh(node, f"systemctl restart {' '.join(units)}")
    assert site.shows(node, " ".join(units), "ActiveState") == ["inactive"] * len(units)


def assert_restarts(site: Site, node: str, unit: str) -> None:
    pid = site.shows(node, unit, "MainPID")
    site.sh(node, f"systemctl restart {unit}")
    assert site.shows(node, unit, "MainPID") not in (pid, ["0"])


def has_guard(site: Site, node: str, unit: str) -> bool:
    return guard.START in site.sh(node, f"systemctl show -P DropInPaths {unit}")


def test_a_restart_on_the_spare_starts_no_second_copy(site: Site) -> None:
    site.install("worker.service", WORKER)
    site.install("boss.service", f"[Unit]\nRequires=worker.service\n{WORKER}", "n2")
    site.sh("n1", "systemctl start worker && crm --force protect worker")
    pid = site.shows("n1", "worker", "MainPID")

    assert_skipped(site, "n2", "worker")
    site.sh("n2", "systemctl start boss; systemctl stop boss")
    assert site.shows("n2", "worker", "ActiveEnterTimestampMonotonic") == ["0"]
    site.wait(lambda: "vigil-allows-the-start-here" in site.sh("n2", "systemctl status -l worker", None), "no reason")
    assert site.shows("n1", "worker", "MainPID") == pid
    assert_restarts(site, "n1", "worker")

    site.sh("n1", "crm unprotect worker")
    assert not has_guard(site, "n1", "worker") and not has_guard(site, "n2", "worker")


@pytest.mark.extended
def test_the_guard_follows_a_move_by_hand_and_the_configuration(site: Site) -> None:
    site.install("clerk.service", WORKER)
    site.sh("n1", "systemctl start clerk && crm --force protect clerk")
    site.sh("n1", "crm -F -w maintenance on clerk && systemctl stop clerk")
    assert_restarts(site, "n2", "clerk")
    site.sh("n1", "crm -F -w maintenance off clerk")
    assert site.place("clerk.service") == "n2"
    assert_skipped(site, "n1", "clerk")
    assert_restarts(site, "n2", "clerk")

    site.sh("n1", "crm -F -w node maintenance n1")
    assert_skipped(site, "n1", "clerk")
    site.sh("n1", "crm -F -w node ready n1 && crm -F -w resource stop clerk")
    assert_skipped(site, "n2", "clerk")

    site.sh("n1", "crm -F -w configure clone clerks clerk")
    site.wait(lambda: not has_guard(site, "n2", "clerk"), "the clone has a guard")
    site.sh("n1", "crm -F -w configure delete clerks")
    site.wait(lambda: has_guard(site, "n2", "clerk"), "the guard does not return")
    site.sh("n1", "crm -F -w configure delete clerk.service")
    site.wait(lambda: not has_guard(site, "n2", "clerk"), "the guard stays")


@pytest.mark.extended
def test_the_guard_holds_at_boot_and_for_the_parts_of_a_wrapper(site: Site) -> None:
    site.install("hand.service", f"[Unit]\nPartOf=crew.target\n{WORKER}")
    site.install("crew.target", "[Unit]\nWants=hand.service\n[Install]\nWantedBy=lab.target\n")
    site.sh("n1", "systemctl start crew.target && crm --force protect crew.target")
    assert_skipped(site, "n2", "crew.target", "hand")
    assert_restarts(site, "n1", "hand")

    site.sh("n2", "systemctl enable crew.target && sync")
    site.ask("power-off", node="n2")
    site.wait_idle("n1")
    site.ask("power-on", node="n2")
    site.wait_formed()
    assert site.shows("n2", "crew.target hand", "ActiveEnterTimestampMonotonic") == ["0", "0"]
    assert "skipped" in site.sh("n2", "journalctl -b -u hand")

    site.sh("n2", "systemctl disable crew.target && crm -F -w resource move crew n2")
    assert site.shows("n2", "hand", "ActiveState") == ["active"]
    assert_skipped(site, "n1", "hand")
    site.sh("n1", "crm unprotect crew")
    assert not has_guard(site, "n1", "hand")


@pytest.mark.extended
def test_a_node_that_was_off_loses_its_copy_and_gets_the_guard(site: Site) -> None:
    site.install("stray.service", f"{WORKER}[Install]\nWantedBy=lab.target\n")
    site.sh("n1", "systemctl enable stray && sync")
    site.ask("power-off", node="n1")
    site.wait_idle("n2")
    assert "n1 is offline" in site.sh("n2", "systemctl start stray && crm --force protect stray", 1)
    site.sh("n2", "crm --force protect stray --accept multiple-active")
    pid = site.shows("n2", "stray", "MainPID")
    site.ask("power-on", node="n1")
    site.wait_formed()
    site.wait(lambda: has_guard(site, "n1", "stray") and site.shows("n1", "stray", "MainPID") == ["0"], "it runs on")
    site.wait_idle("n2")
    assert site.shows("n2", "stray", "MainPID") == pid
    assert_skipped(site, "n1", "stray")
    site.sh("n1", "systemctl disable stray && crm unprotect stray")


@pytest.mark.extended
def test_the_wizards_protect_a_unit_and_refuse_the_address_of_a_node(site: Site) -> None:
    own = site.sh("n2", "hostname -I").split()[0]
    assert f"n2: {own} is its own address" in site.sh("n1", f"crm --force script run virtual-ip ip={own}", 1)
    site.install("porter.service", WORKER + AT_BOOT)
    site.sh("n2", "systemctl enable --now porter")
    pid = site.shows("n2", "porter", "MainPID")

    site.sh("n1", "crm script run service id=door unit=porter")
    assert site.shows("n2", "porter", "MainPID", "UnitFileState") == [*pid, "disabled"]
    assert_skipped(site, "n1", "porter")
    site.sh("n1", f"crm -w script run virtual-ip id=door-ip ip={site.ip(157)} resource=door")
    assert site.place("door") == site.place("door-ip") == "n2"
    site.sh("n1", "crm -F -w configure delete door-ip && crm unprotect porter")


@pytest.mark.extended
def test_a_return_that_was_interrupted_before_its_end_can_be_taken_back(site: Site) -> None:
    site.install("half.service", f"[Service]\nExecStart={SERVER} 8085\n{AT_BOOT}")
    pid = site.serve("n2", "half", 8085)
    site.sh("n1", f"crm protect half --ip {site.ip(154)}")
    before = site.sh("n1", "crm configure show")
    with cluster.api(site.lab, "n1") as client:
        commits = iter((True, False))

        class Interrupted:
            def call(self, method: str, /, **params: object) -> object:
                if method == "cib.apply" and not next(commits):
                    raise InterruptedError
                return client.call(method, **params)

        with pytest.raises(InterruptedError):
            release.plan(client, Configuration(read(client)), "half").perform(Interrupted(), "crm")
    assert "half runs on n2" in site.sh("n1", "crm protect half")
    assert site.shows("n2", "half", "MainPID", "UnitFileState") == [*pid, "disabled"]
    assert site.sh("n1", "crm configure show") == before
    site.sh("n1", "crm unprotect half")


def test_all_that_is_missing_is_listed_at_once(site: Site) -> None:
    unit = (
        "[Service]\nUser=ghost\nExecStartPre=/opt/prepare\nExecStart=/usr/bin/python3 app.py\nWorkingDirectory=/opt/x\n"
    )
    site.install("broken.service", f"{unit}EnvironmentFile=/etc/broken\nEnvironmentFile=-/etc/optional\n", "n1")
    said = site.sh("n1", "crm protect broken --ip 192.0.2.1", 1)
    for part in ("user ghost", "/opt/prepare", "/opt/x/app.py", "/etc/broken"):
        assert part in said
    assert said.count("in none of its networks") == 2 and "optional" not in said
    assert "in use by another machine" in site.sh("n1", f"crm protect broken --ip {site.lab.power_address}", 1)
    own = site.sh("n2", "hostname -I").split()[0]
    assert f"n2: {own} is its own address" in site.sh("n1", f"crm protect broken --ip {own}", 1)


@pytest.mark.extended
def test_a_hang_restarts_the_unit(site: Site) -> None:
    site.install("hang.service", f"[Service]\nExecStart={SERVER} 8081\n{AT_BOOT}")
    pid, ip = site.serve("n1", "hang", 8081), site.ip(151)
    assert "404" in site.sh("n1", f"crm protect hang --ip {ip} --check http://{ip}:8081/typo", 1)
    assert ip not in site.sh("n1", "ip address") and site.shows("n1", "hang", "UnitFileState") == ["enabled"]
    site.sh("n1", f"crm protect hang --ip {ip} --check http://{ip}:8081/")
    site.sh("n1", "crm resource param hang-check set fall 1 && crm -w resource param hang-check set answer_timeout 2")
    site.sh("n1", f"kill -STOP {pid[0]}")
    site.wait(lambda: site.shows("n1", "hang", "MainPID") not in (pid, ["0"]), "it was not restarted")
    site.wait_idle("n1")
    assert "no answer in 2 s" in site.sh("n1", "crm status; crm why hang", None)
    site.sh("n1", "crm unprotect hang")


@pytest.mark.extended
def test_linked_template_with_socket_on_both_nodes_and_a_second_unit(site: Site) -> None:
    site.install("/opt/app@.service", f"[Service]\nExecStart=/bin/sleep 9999\n{AT_BOOT}")
    site.install("app@.socket", "[Socket]\nListenStream=8082\n[Install]\nWantedBy=sockets.target\n")
    site.install("proxy.service", f"[Service]\nExecStart={SERVER} 8083\n{AT_BOOT}")
    for node in site.lab.nodes:
        site.sh(node, "systemctl link /opt/app@.service && systemctl enable --now app@a.socket app@a.service")
    pid, ip = site.shows("n2", "app@a", "MainPID"), site.ip(152)
    site.sh("n2", f"ip address add {ip}/24 dev $(ip -o route get {ip} | cut -d' ' -f3)")
    assert "will stop on n1" in site.sh("n1", f"crm protect app@a --ip {ip}", 1)
    assert f"tcp://{ip}:8082" in site.sh("n1", f"crm protect app@a --ip {ip} --force")
    assert site.shows("n1", "app@a.socket", "ActiveState", "UnitFileState") == ["inactive", "disabled"]
    said = site.sh("n1", f"crm protect proxy --ip {ip}")
    assert "proxy.service joins" in said and "at boot" not in said
    assert site.shows("n2", "app@a", "MainPID") == pid

    site.sh("n1", "crm resource move app-a n1 --wait")
    assert site.shows("n2", "app@a.socket app@a proxy", "ActiveState") in (
        ["inactive"] * 3,
        ["failed", "inactive", "inactive"],
    )
    pids = site.shows("n1", "app@a proxy", "MainPID")
    site.sh("n1", "crm unprotect app@a.service")
    assert site.place("proxy.service") == "n1"
    site.sh("n1", "crm unprotect proxy")
    assert site.shows("n1", "app@a proxy", "MainPID") == pids and "0" not in pids
    assert site.shows("n1", "app@a.socket app@a proxy", "UnitFileState") == ["enabled"] * 3


@pytest.mark.extended
def test_a_service_with_a_socket_moves_at_a_shutdown(site: Site) -> None:
    site.install("notes.service", f"[Service]\nExecStart=/bin/sleep 9999\n{AT_BOOT}")
    site.install("notes.socket", "[Socket]\nListenStream=8089\n[Install]\nWantedBy=sockets.target\n")
    site.sh("n2", "systemctl enable --now notes.socket notes.service && crm --force protect notes")
    site.sh("n2", "systemctl --no-block start poweroff.target --job-mode=replace-irreversibly", None)
    site.wait(lambda: site.shows("n1", "notes", "ActiveState") == ["active"], "the service on n1")
    site.ask("power-off", node="n2")
    site.ask("power-on", node="n2")
    site.wait_formed()
    assert site.place("notes.service") == "n1"


@pytest.mark.extended
def test_a_node_that_was_off_is_prepared_by_the_next_call(site: Site) -> None:
    site.install("late.service", f"[Service]\nExecStart={SERVER} --bind 127.0.0.1 8084\n{AT_BOOT}")
    site.sh("n2", "systemctl enable late")
    site.ask("power-off", node="n2")
    site.wait_idle("n1")
    command = f"crm protect late --ip {site.ip(153)}"
    assert "n2 is offline" in site.sh("n1", f"{command} --force", 1)
    assert "When it is back" in site.sh("n1", f"{command} --force --accept state-left-behind --accept multiple-active")
    site.ask("power-on", node="n2")
    site.wait_formed()
    site.wait_idle("n1")
    assert "listens only on 127.0.0.1 port 8084" in site.sh("n1", command, 1)
    assert site.shows("n2", "late", "UnitFileState") == ["disabled"]
    site.sh("n1", "crm unprotect late")


@pytest.mark.extended
def test_a_life_with_a_restart_a_crash_a_new_address_and_a_check_that_fails_everywhere(site: Site) -> None:
    site.install("life.service", f"[Service]\nExecStart=/bin/sh -c 'sleep 6; exec {SERVER} --bind :: 8086'\n{AT_BOOT}")
    for number, node in enumerate(site.lab.nodes, start=1):
        site.sh(node, f"ip address add fd77::{number}/64 dev eth0 nodad")
    site.serve("n1", "life", 8086)
    site.sh("n1", f"crm protect life --ip {site.ip(155)} --check 'ss -Hltn sport = 8086 | grep . && ! ls /run/ill'")
    site.sh("n1", "crm -w resource param life-check set fall 1 && systemctl restart life")
    pid = site.serve("n1", "life", 8086)
    assert "fail-count-life" not in site.sh("n1", "cibadmin -Q")
    site.sh("n1", f"kill -9 {pid[0]}")
    site.wait(lambda: site.shows("n1", "life", "MainPID") not in (pid, ["0"]), "it was not restarted")
    site.wait_idle("n1")
    assert "n2 gets an answer from tcp://[fd77::99]:8086" in site.sh("n1", "crm protect life --ip fd77::99")
    assert site.ip(155) not in site.sh("n1", "ip address")

    site.sh("n1", "crm -w resource param life-check set warmup 15")
    for node in site.lab.nodes:
        site.sh(node, "touch /run/ill")
    site.wait(
        lambda: "life-check#start" in site.sh("n1", "cibadmin -Q -A \"//node_state[@uname='n2']\""), "no move", 240
    )
    for node in site.lab.nodes:
        site.sh(node, "rm /run/ill")
    site.wait(lambda: "life runs on" in site.sh("n1", "crm protect life", None), "it was not tried again", 240)
    site.sh("n1", "crm unprotect life")


@pytest.mark.extended
def test_a_day_of_people_who_use_systemctl(site: Site) -> None:
    site.install("job.service", f"[Service]\nExecStart=/bin/sleep 9999\nRestart=always\n{AT_BOOT}")
    site.sh("n1", f"systemctl start job && crm protect job --ip {site.ip(156)} --check '! ls /run/broken'")
    pid = site.shows("n1", "job", "MainPID")
    site.sh("n2", "systemctl restart job")
    assert site.shows("n2", "job", "MainPID") == ["0"]
    assert site.shows("n1", "job", "MainPID") == pid
    site.sh("n1", "printf '[Service]\\nExecStart=/bin/sleep 3\\n' > /etc/systemd/system/job.service")
    site.sh("n1", "systemctl daemon-reload && touch /run/broken && systemctl restart job")
    site.wait(lambda: site.shows("n2", "job", "MainPID") != ["0"], "a unit that keeps crashing does not move", 240)
    site.wait_idle("n1")
    site.sh("n2", "crm -F -w maintenance on job && systemctl stop job")
    assert "job.service does not run on n2" in site.sh("n1", "crm protect job", 1)
    assert "is stopped and disabled" in site.sh("n1", "crm unprotect job")


@pytest.mark.extended
@pytest.mark.needs("rsync")
def test_state_and_settings_that_would_not_follow_are_findings_until_their_repair(site: Site) -> None:
    def warnings() -> set[str]:
        found = json.loads(site.sh("n1", "crm status --json", None))["findings"]
        return {each["item"] for each in found if each["subject"] == "till.service" and each["severity"] == "warning"}

    start = "/bin/sh -c 'echo 1 >> /var/lib/till/sales; exec sleep infinity'"
    site.install("till.service", f"[Service]\nStateDirectory=till\nEnvironmentFile=/etc/till.env\nExecStart={start}\n")
    for node in site.lab.nodes:
        site.sh(node, f"printf 'NODE={node}\\nPASSWORD=old\\n' > /etc/till.env")
    site.sh("n1", "crm configure property spare-check-interval=15s && systemctl start till")
    site.sh("n2", "crm protect till --test 'test ! -e /etc/broken' --leave /var/lib/till")
    site.sh("n2", "crm resource meta till delete left-out")
    site.sh("n1", "sed -i s/old/new/ /etc/till.env")
    site.wait(lambda: warnings() == {"/var/lib/till", "/etc/till.env"}, "not both are reported")
    site.sh("n2", "touch /etc/broken; sed -i s/old/new/ /etc/till.env")
    assert "n2 has a copy of /var/lib/till" in site.sh("n2", "crm protect till")
    site.wait(lambda: warnings() == {"settings-test"}, "the test does not fail alone")
    site.sh("n2", "rm /etc/broken")
    site.wait(lambda: not warnings(), "the repair is not noticed")
    site.sh("n1", "crm unprotect till && crm configure property spare-check-interval=5min")


@pytest.mark.extended
def test_a_unit_that_its_busy_socket_knows_by_an_alias_moves_and_returns(site: Site) -> None:
    """rsyslog is such a unit."""
    site.install("sink.socket", "[Socket]\nListenDatagram=/run/sink\n")
    program = "/bin/cat\nStandardInput=socket\nStandardOutput=null"
    site.install(
        "collect.service",
        f"[Unit]\nRequires=sink.socket\n[Service]\nExecStart={program}\n{AT_BOOT}Alias=sink.service\n",
    )
    site.install(
        "chatter.service",
        "[Service]\nExecStart=/bin/sh -c 'while sleep 0.02; do logger -u /run/sink a; done'\nStandardError=null\n",
    )
    for node in site.lab.nodes:
        site.sh(node, "systemctl enable collect && systemctl start chatter")
    site.sh("n1", "systemctl start collect")
    site.sh("n1", "crm --force protect collect")
    assert "at boot" not in site.sh("n1", "crm cluster health; crm configure verify", None)

    for node, other in (("n2", "n1"), ("n1", "n2")):
        site.sh("n1", f"crm --force --wait resource move collect {node}")
        assert site.shows(node, "sink.service", "ActiveState") == ["active"]
        assert site.shows(other, "sink.service", "ActiveState") == ["inactive"]
    assert "fail-count" not in site.sh("n1", "cibadmin -Q | grep -e sink -e collect")

    site.sh("n1", "crm resource clear collect && crm unprotect collect")
    wanted = [site.sh(node, "systemctl stop chatter; systemctl show -P WantedBy collect") for node in ("n1", "n2")]
    assert wanted == ["multi-user.target", ""]


@pytest.mark.extended
def test_a_unit_that_was_configured_by_hand_gets_a_guard_where_it_is_enabled(site: Site) -> None:
    site.install("own.service", f"{WORKER}[Install]\nWantedBy=lab.target\n")
    site.configure("primitive own systemd:own\nlocation own-home own 100: n1")
    site.wait_idle("n1")
    site.sh("n2", "systemctl enable own")
    site.wait(lambda: has_guard(site, "n2", "own"), "the spare has no guard")
    assert_skipped(site, "n2", "own")
    assert not has_guard(site, "n1", "own")

    site.sh("n1", "systemctl enable own")
    site.wait(lambda: has_guard(site, "n1", "own"), "the active node has no guard")
    assert_restarts(site, "n1", "own")
    site.sh("n1", "crm -w resource move own n2 forever")
    assert site.place("own") == "n2"
    assert_skipped(site, "n1", "own")

    site.sh("n1", "crm -w resource stop own && crm --force configure delete own")
    site.wait(lambda: not any(has_guard(site, node, "own") for node in site.lab.nodes), "a guard stays")


SCRIPT = """#!/bin/sh
### BEGIN INIT INFO
# Provides: {0}
# Required-Start:
# Required-Stop:
# Default-Start: 2 3 4 5
# Default-Stop: 0 1 6
### END INIT INFO
. /lib/lsb/init-functions
case $1 in
start) start-stop-daemon --start --background --make-pidfile --pidfile /run/{0}.pid --exec /bin/sleep -- 9999 ;;
stop) start-stop-daemon --stop --oknodo --remove-pidfile --pidfile /run/{0}.pid ;;
status) status_of_proc -p /run/{0}.pid /bin/sleep {0} ;;
esac
"""


@pytest.mark.extended
@pytest.mark.parametrize("agent", ["lsb:elder", "service:senior", "service:junior"])
def test_so_does_that_of_an_init_script_or_a_service(site: Site, agent: str) -> None:
    name = agent.partition(":")[2]
    if name == "junior":
        site.install(f"{name}.service", WORKER + AT_BOOT)
    else:
        for node in site.lab.nodes:
            write = f"cat > /etc/init.d/{name} && chmod +x /etc/init.d/{name} && systemctl daemon-reload"
            site.sh(node, write, text=SCRIPT.format(name))
    site.configure(f"primitive {name} {agent} op monitor interval=5s\nlocation {name}-home {name} 100: n1")
    site.wait_idle("n1")
    assert not has_guard(site, "n2", name)
    site.sh("n2", f"systemctl enable {name}")
    site.wait(lambda: has_guard(site, "n2", name), "the spare has no guard")
    assert_skipped(site, "n2", name)

    site.sh("n1", f"crm -w resource move {name} n2 forever")
    assert (site.place(name), site.shows("n2", name, "ActiveState")) == ("n2", ["active"])
    site.sh("n1", f"crm -w resource stop {name}")
    assert_skipped(site, "n2", name)
    site.sh("n1", f"crm --force configure delete {name}")
    site.wait(lambda: not has_guard(site, "n2", name), "the guard stays")


@pytest.mark.extended
def test_a_remote_node_guards_its_units_too(site: Site) -> None:
    """The machine n2 leaves the cluster for a while, and serves as the remote node r1."""
    site.install("far.service", WORKER + AT_BOOT)
    credentials.write(file := site.lab.folder / "r1.pem", credentials.issue(site.lab.keys, "r1", Role.REMOTE))
    site.sh("n2", "systemctl stop vigild")
    daemon = f"{site.lab.python} -m crm.daemon.remote --credentials {file} --run-dir /run/r1"
    site.sh("n2", f"systemd-run --unit vigil-remote {daemon}")
    site.configure(
        "primitive r1 ocf:pacemaker:remote params server=n2\nprimitive far systemd:far\nlocation far-home far 100: n1"
    )
    site.wait_idle("n1")
    site.sh("n2", "systemctl enable far")
    site.wait(lambda: has_guard(site, "n2", "far"), "the remote node has no guard")
    assert_skipped(site, "n2", "far")

    site.sh("n1", "crm -F -w resource move far r1 forever")
    assert site.place("far") == "r1"
    assert_restarts(site, "n2", "far")
    site.sh("n1", "crm -w resource stop far")
    assert_skipped(site, "n2", "far")
    site.sh("n1", "crm -F -w configure delete far")
    site.wait(lambda: not has_guard(site, "n2", "far"), "the guard stays")
    site.sh("n1", "crm -F -w resource stop r1 && crm -F -w configure delete r1")
    site.sh("n2", "systemctl stop vigil-remote && systemctl start vigild")
    site.wait_formed()
