"""The load balancer: its decisions, its commands to the kernel, and real connections."""

import json
import os
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from agents.network.director import ipvs, nft
from agents.network.director.agent import Director
from agents.network.director.balancer import Plan
from agents.network.director.checks import Check, Kind, Look, look, status_codes
from agents.network.director.model import Forward, Real, Service, Wrong, endpoint, servers
from agents.network.director.report import Report
from agents.network.director.server_state import Health
from agents.sdk import Misconfigured

pytestmark = pytest.mark.needs("namespaces", "nft")

NETWORK = Path(__file__).parents[1] / "support/balanced_network.py"
ONE, TWO, SORRY = Real("10.9.0.11", 80), Real("10.9.0.12", 80, 3), Real("10.9.0.9", 81)
WEB = Service("web", "10.9.0.100", 80, (ONE, TWO), scheduler="wrr", sorry=SORRY)
LIMIT_S = 30.0


# --- deciding ---------------------------------------------------------------------------------------------------------


WELL, ILL = Look(), Look("no answer")


def test_a_server_is_removed_after_its_retries_and_returns_after_enough_successes() -> None:
    health = Health(WEB, dict.fromkeys(WEB.reals, (Check(retries=1, rise=2),)))
    assert health.on_look(ONE, 0, WELL) is None and not health.known
    assert health.on_look(TWO, 0, WELL) is None and health.known
    assert health.table() == (ONE, TWO)
    assert health.on_look(ONE, 0, ILL) is None, "one failure is tolerated"
    assert health.on_look(ONE, 0, WELL) is None
    assert health.on_look(ONE, 0, ILL) is None
    notice = health.on_look(ONE, 0, ILL)
    assert notice is not None and (notice.server, notice.up, notice.reason) == ("10.9.0.11:80", False, "no answer")
    assert health.table() == (TWO,)
    assert health.on_look(ONE, 0, WELL) is None
    assert health.on_look(ONE, 0, WELL) is not None
    assert health.table() == (ONE, TWO)


def test_a_server_works_when_all_its_checks_succeed() -> None:
    health = Health(WEB, {ONE: [Check(retries=0), Check(retries=0)], TWO: [Check()]})
    assert health.on_look(ONE, 0, WELL) is None and health.on_look(TWO, 0, WELL) is None and not health.known
    assert health.on_look(ONE, 1, WELL) is None and health.known
    down = health.on_look(ONE, 1, ILL)
    assert down is not None and not down.up
    assert health.on_look(ONE, 0, ILL) is None, "it is reported once"
    assert health.on_look(ONE, 1, WELL) is None, "the other check still fails"
    up = health.on_look(ONE, 0, WELL)
    assert up is not None and up.up


def test_a_check_sets_the_weight_and_0_leaves_only_old_connections() -> None:
    health = Health(WEB, dict.fromkeys(WEB.reals, (Check(),)))
    health.on_look(ONE, 0, Look(weight=48))
    health.on_look(TWO, 0, WELL)
    assert health.table() == (Real(ONE.address, 80, 48), TWO)
    health.on_look(ONE, 0, WELL)
    assert health.table()[0].weight == 48, "0 leaves the weight as it is"
    health.on_look(ONE, 0, Look(weight=0))
    drained = Real(ONE.address, 80, 0)
    assert health.table() == (drained, TWO) and nft.slots((drained, TWO), True) == [TWO]
    health.on_look(TWO, 0, Look(weight=0))
    assert health.table()[-1] == SORRY


def test_a_reload_keeps_the_verdicts_and_the_weights_from_checks() -> None:
    health = Health(WEB, dict.fromkeys(WEB.reals, (Check(weight=True, retries=1, rise=2),)))
    health.resume(Report(up=[ONE.name], down=[TWO.name], weights={ONE.name: 48}, configured={ONE.name: 1}))
    assert health.on_look(ONE, 0, ILL) is None and health.on_look(TWO, 0, WELL) is None
    assert health.table() == (Real(ONE.address, 80, 48),)


def test_the_sorry_server_answers_when_all_servers_are_down() -> None:
    health = Health(WEB, dict.fromkeys(WEB.reals, (Check(),)))
    for real in WEB.reals:
        assert health.on_look(real, 0, ILL) is not None, "the first check decides at once"
    assert health.table() == (SORRY,)


@pytest.mark.parametrize(
    ("script", "dynamic", "expected"),
    [
        ("exit 0", True, Look()),
        ("exit 1", True, Look("exit code 1")),
        ("exit 2", True, Look(weight=0)),
        ("exit 50", True, Look(weight=48)),
        ("exit 255", True, Look(weight=253)),
        ("exit 50", False, Look("exit code 50")),
        ("kill -9 $$", True, Look("exit code -9")),
        ("echo load is high; exit 1;", False, Look("load is high")),
        ("sleep 60 | cat;", True, Look("no answer in 0.3 s")),
    ],
)
def test_a_script_judges_a_server(script: str, dynamic: bool, expected: Look) -> None:
    assert look(Check(Kind.SCRIPT, 0.3 if "sleep" in script else 30, script=script, weight=dynamic), ONE) == expected


def test_good_codes_are_numbers_and_ranges() -> None:
    assert status_codes("200-299, 304") == ((200, 299), (304, 304)) and status_codes("") == ()
    for text in ("200-", "299-200", "ok", "20", "200 - 299"):
        with pytest.raises(Wrong, match="expected codes such as 200"):
            status_codes(text)


def planned(monkeypatch: pytest.MonkeyPatch, **values: str) -> Plan:
    for name, value in {"virtual": "10.9.0.100:80", "real_servers": "10.9.0.11 10.9.0.12:81", **values}.items():
        monkeypatch.setenv(f"OCF_RESKEY_{name}", value)
    return Director().plan()


def test_each_server_may_have_checks_of_its_own(monkeypatch: pytest.MonkeyPatch) -> None:
    """As in keepalived, each block gives one entry, and omitted settings get their defaults."""
    own = (
        "10.9.0.11 check=http check_path=/a check_status=200-299;"
        "10.9.0.11 check=script check_script='test -e /x; exit 0' check_timeout=500ms"
    )
    plan = planned(monkeypatch, checks=own, check="tcp", check_digest="abc", check_rise="4")
    first, second = (plan.checks[real] for real in plan.services[0].reals)
    assert [(check.kind, check.path, check.digest, check.rise) for check in first] == [
        ("http", "/a", "", 1),
        ("script", "/", "", 1),
    ]
    assert (first[1].script, first[1].timeout_s) == ("test -e /x; exit 0", 0.5)
    assert [(check.kind, check.rise) for check in second] == [("tcp", 4)]


@pytest.mark.parametrize(
    ("checks", "said"),
    [
        ("10.9.0.13 check=tcp", "'10.9.0.13' is none of the real servers"),
        ("10.9.0.12 check=tcp", "'10.9.0.12' is none of the real servers"),  # it has another port
        ("10.9.0.11 check=http path=/", "'path' is unknown, expected check, check_port"),
        ("10.9.0.11 check=smpt", "check is 'smpt', expected tcp, http, https"),
        ("10.9.0.11 check=script", "check=script needs check_script"),
        ("10.9.0.11 check_text='(' check=http", "'(' is no regular expression"),
        ("10.9.0.11 check_path='", "no closing quotation"),
        ("10.9.0.11 check=dns check_path='example.com FOO'", "'FOO' is no type of record"),
    ],
)
def test_a_wrong_check_of_a_server_is_named(monkeypatch: pytest.MonkeyPatch, checks: str, said: str) -> None:
    with pytest.raises(Misconfigured) as caught:
        planned(monkeypatch, checks=checks)
    assert said in str(caught.value)


class Answering:
    """A datagram server that computes each answer with a given function."""

    def __init__(self, answer: Callable[[bytes], bytes | None]) -> None:
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 0))
        self.real = Real("127.0.0.1", self.socket.getsockname()[1])
        self._answer = answer
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self) -> None:
        with suppress(OSError):
            while True:
                data, peer = self.socket.recvfrom(2048)
                answer = self._answer(data)
                if answer is not None:
                    self.socket.sendto(answer, peer)


def test_datagram_services_are_checked() -> None:
    named = Answering(lambda query: query[:2] + b"\x81\x80" + query[4:])
    assert look(Check(Kind.DNS, 20, path="example.com MX"), named.real) == WELL
    unknown = Answering(lambda query: query[:2] + b"\x81\x83" + query[4:])
    assert look(Check(Kind.DNS, 20), unknown.real).problem == "it answered: no such name"
    silent = Answering(lambda _: None)
    assert look(Check(Kind.UDP, 0.1), silent.real) == WELL
    assert look(Check(Kind.UDP, 0.1, text="."), silent.real).problem == "no answer in 0.1 s"
    assert look(Check(Kind.PING, 20), silent.real) == WELL
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as nobody:
        nobody.bind(("127.0.0.1", 0))
        free = Real("127.0.0.1", nobody.getsockname()[1])
    assert look(Check(Kind.UDP, 20), free).problem == "Connection refused"


def test_servers_are_parsed_in_the_usual_notations() -> None:
    assert servers("10.9.0.11, 10.9.0.12:80=3", 80, 4) == (ONE, TWO)
    assert servers("[2001:db8::1]:8080 2001:db8::2", 80, 6) == (Real("2001:db8::1", 8080), Real("2001:db8::2", 80))
    assert endpoint("[2001:db8::1]", 80) == ("2001:db8::1", 80)


@pytest.mark.parametrize(
    "text", ["web1", "10.0.0.1:x", "10.0.0.1=-1", "10.0.0.1=70000", "2001:db8::1", "10.0.0.1 10.0.0.1"]
)
def test_an_invalid_server_is_refused_by_name(text: str) -> None:
    with pytest.raises(Wrong) as caught:
        servers(text, 80, 4)
    assert text.split()[0].partition("=")[0] in str(caught.value)


# --- commands to the kernel -----------------------------------------------------------------------------------------


def test_ipvs_gets_only_the_changes() -> None:
    assert [" ".join(words) for words in ipvs.begin(WEB)] == ["-D -t 10.9.0.100:80", "-A -t 10.9.0.100:80 -s wrr"]
    first = [" ".join(words) for words in ipvs.change(WEB, {}, (ONE, TWO))]
    assert first == ["-a -t 10.9.0.100:80 -r 10.9.0.11:80 -m -w 1", "-a -t 10.9.0.100:80 -r 10.9.0.12:80 -m -w 3"]
    other = Real(TWO.address, TWO.port, 5)
    changed = [" ".join(words) for words in ipvs.change(WEB, {ONE.name: 1, TWO.name: 3}, (other,))]
    assert changed == ["-e -t 10.9.0.100:80 -r 10.9.0.12:80 -m -w 5", "-d -t 10.9.0.100:80 -r 10.9.0.11:80"]
    six = Service("s", "2001:db8::10", 53, (), protocol="udp", scheduler="sh", forward=Forward.DIRECT, persistence_s=60)
    assert " ".join(list(ipvs.begin(six))[1]) == "-A -u [2001:db8::10]:53 -s sh -p 60"


def test_a_page_of_this_machine_is_reached_by_the_virtual_address() -> None:
    """With nat the kernel drops packets from outside for a loopback address (net/netfilter/ipvs/ip_vs_xmit.c)."""
    for address, virtual, shown in (
        ("127.0.0.1", "10.9.0.100", "10.9.0.100:81"),
        ("::1", "2001:db8::1", "[2001:db8::1]:81"),
    ):
        service = Service("web", virtual, 80, (), sorry=Real(address, 81))
        assert service.sorry is not None
        ((*_, server, _, _, _),) = ipvs.change(service, {}, (service.sorry,))
        assert server == shown
        assert f"0 : {virtual} . 81" in nft.rules(service, (service.sorry,))
    direct = Service("web", "10.9.0.100", 80, (), forward=Forward.DIRECT)
    assert direct.reach(Real("127.0.0.1", 80)) == ("127.0.0.1", 80), "direct routing does not rewrite the address"


def test_a_port_that_direct_routing_cannot_change_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {"virtual": "10.9.0.100:80", "real_servers": "10.9.0.11 10.9.0.12:8080", "method": "dr"}.items():
        monkeypatch.setenv(f"OCF_RESKEY_{name}", value)
    with pytest.raises(Misconfigured, match=r"10\.9\.0\.12:8080: .* method=nat"):
        Director().plan()
    monkeypatch.setenv("OCF_RESKEY_method", "nat")
    assert len(Director().plan().services[0].reals) == 2


def test_weights_are_shares_and_take_turns() -> None:
    assert nft.slots((ONE, TWO), True) == [TWO, ONE, TWO, TWO]
    assert nft.slots((ONE, TWO), False) == [ONE, TWO]
    heavy = (Real("10.0.0.1", 80, 65535), Real("10.0.0.2", 80, 1))
    found = nft.slots(heavy, True)
    assert len(found) <= nft.MOST_SLOTS + 1 and heavy[1] in found
    assert nft.slots((Real("a", 1, 4), Real("b", 1, 4)), True) == [Real("a", 1, 4), Real("b", 1, 4)]


# --- connections ------------------------------------------------------------------------------------------------------


def until(found: Callable[[], list[str]]) -> list[str]:
    """Wait until something is found."""
    deadline = time.monotonic() + LIMIT_S
    while not (answer := found()):
        assert time.monotonic() < deadline, "nothing is found"
        time.sleep(0.02)
    return answer


class Network:
    """See balanced_network.py."""

    def __init__(self, folder: Path) -> None:
        user = [] if os.geteuid() == 0 else ["--map-root-user"]
        words = ["unshare", *user, "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        self.process = subprocess.Popen(
            [*words, sys.executable, str(NETWORK), str(folder)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def do(self, **step: Any) -> dict[str, Any]:
        assert self.process.stdin is not None and self.process.stdout is not None
        self.process.stdin.write(json.dumps(step) + "\n")
        self.process.stdin.flush()
        self.last: dict[str, Any] = json.loads(self.process.stdout.readline())
        return self.last

    def agent(self, action: str, on: str = "d", agent: str = "Director", **parameters: str) -> dict[str, Any]:
        return self.do(on=on, agent=agent, action=action, parameters=parameters)

    def ask(self, times: int = 1) -> list[str]:
        found: list[str] = self.do(ask="http://10.9.0.100/", times=times)["answers"]
        return found

    def until(self, wanted: set[str]) -> None:
        """Wait until exactly these servers answer."""
        deadline = time.monotonic() + LIMIT_S
        while (found := set(self.ask(8))) != wanted:
            assert time.monotonic() < deadline, f"{found} answer, not {wanted}"

    def close(self) -> None:
        with suppress(OSError):
            self.process.communicate(timeout=10)
        self.process.kill()


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Network]:
    made = Network(tmp_path)
    try:
        for name in ("r1", "r2"):
            made.do(serve=name)
        assert made.do(on="d", run=["ip", "address", "add", "10.9.0.100/32", "dev", "eth0"])["code"] == 0
        yield made
    finally:
        made.close()


BALANCED = {
    "virtual": "10.9.0.100:80",
    "real_servers": "10.9.0.11 10.9.0.12=3",
    "scheduler": "wrr",
    "check": "http",
    "check_text": "^r[12]$",
    "check_interval": "200ms",
    "check_retry_delay": "100ms",
    "backend": "nft",
}


def test_connections_go_to_servers_that_work(network: Network) -> None:
    assert network.agent("monitor", **BALANCED)["code"] == 7
    assert network.agent("start", **BALANCED)["code"] == 0, network.last
    assert network.agent("monitor", **BALANCED)["code"] == 0, network.last
    answers = network.ask(8)
    assert (answers.count("r1"), answers.count("r2")) == (2, 6)
    network.do(end="r1")
    network.until({"r2"})
    told = network.agent("monitor", **BALANCED)
    assert told["code"] == 0 and "WARNING: 10.9.0.11:80 is out: " in told["said"]
    assert "is out" not in network.agent("monitor", **BALANCED)["said"], "once is enough"
    network.do(serve="r1")
    network.until({"r1", "r2"})
    for name in ("r1", "r2"):
        network.do(end=name)
    network.until({""})
    # The servers stop answering as soon as they end. The checks notice a little later.
    deadline = time.monotonic() + LIMIT_S
    while (code := network.agent("monitor", **BALANCED)["code"]) == 0 and time.monotonic() < deadline:
        pass
    assert code == 190
    assert network.agent("stop", **BALANCED)["code"] == 0
    assert network.agent("stop", **BALANCED)["code"] == 0
    assert network.agent("monitor", **BALANCED)["code"] == 7
    assert network.do(on="d", run=["nft", "list", "ruleset"])["out"].strip() == ""


def test_a_sorry_page_on_the_director_itself(network: Network) -> None:
    network.do(serve="d")
    assert network.agent("start", **BALANCED, sorry_server="127.0.0.1:80")["code"] == 0, network.last
    network.until({"r1", "r2"})
    network.do(end="r1")
    network.do(end="r2")
    network.until({"d"})


def test_a_client_stays_with_its_server_as_long_as_that_works(network: Network) -> None:
    sticky = {
        **BALANCED,
        "virtual": "10.9.0.100:80 10.9.0.100:8080",
        "scheduler": "rr",
        "persistence": "60",
        "sorry_server": "10.9.0.12",
    }
    assert network.agent("start", **sticky)["code"] == 0
    (first,) = set(network.ask(5))
    assert network.do(ask="http://10.9.0.100:8080/")["answers"][0] in ("r1", "r2"), "both virtual ports lead somewhere"
    network.do(end=first)
    other = "r2" if first == "r1" else "r1"
    network.until({other})
    network.do(serve=first)
    assert set(network.ask(5)) == {other}, "the first server is back, but the client stays with the second"
    assert network.agent("stop", **sticky)["code"] == 0


def test_direct_routing_with_real_servers_that_keep_quiet_about_the_address(network: Network) -> None:
    direct = {**BALANCED, "method": "dr", "nic": "eth0", "scheduler": "rr"}
    for name in ("r1", "r2"):
        for action, code in (("monitor", 7), ("start", 0), ("start", 0), ("monitor", 0)):
            assert network.agent(action, on=name, agent="RealServer", address="10.9.0.100")["code"] == code
    assert network.agent("start", **direct)["code"] == 0
    network.until({"r1", "r2"})
    network.do(end="r1")
    network.until({"r2"})
    assert network.agent("stop", **direct)["code"] == 0
    for action, code in (("stop", 0), ("stop", 0), ("monitor", 7)):
        assert network.agent(action, on="r1", agent="RealServer", address="10.9.0.100")["code"] == code
    settings = network.do(on="r1", run=["cat", "/proc/sys/net/ipv4/conf/all/arp_ignore"])["out"]
    assert settings == "0\n", "the kernel's setting is restored"


ECHO = """
import socket, sys
own = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); own.bind(("", 80))
while True: own.sendto(sys.argv[1].encode(), own.recvfrom(99)[1])
"""
ASK = """
import socket, sys
own = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); own.settimeout(0.1); own.connect(("10.9.0.100", 80)); last = b""
while True:
    try: own.send(b"?"); answer = own.recv(99)
    except OSError: continue
    if answer != last: last = answer; open(sys.argv[1], "a").write(answer.decode() + " ")
"""


def test_a_client_that_always_uses_one_port_leaves_a_server_that_has_died(network: Network, tmp_path: Path) -> None:
    """Each packet renews the kernel's memory of the connection, so it would never expire."""
    answers = tmp_path / "answers"
    for name in ("r1", "r2"):
        network.do(on=name, run=["sh", "-c", 'exec "$0" -c "$1" "$2" >&- 2>&- &', sys.executable, ECHO, name])
    datagrams = {**BALANCED, "protocol": "udp"}
    assert network.agent("start", **datagrams)["code"] == 0, network.last
    network.do(on="c", run=["sh", "-c", 'exec "$0" -c "$1" "$2" >&- 2>&- &', sys.executable, ASK, str(answers)])
    first = until(lambda: answers.read_text().split() if answers.exists() else [])[0]
    network.do(end=first)
    assert until(lambda: answers.read_text().split()[1:]) == ["r2" if first == "r1" else "r1"]


def test_direct_routing_follows_a_server_to_another_network_card(network: Network) -> None:
    direct = {**BALANCED, "method": "dr", "nic": "eth0", "real_servers": "10.9.0.11"}
    assert network.agent("start", on="r1", agent="RealServer", address="10.9.0.100")["code"] == 0
    assert network.agent("start", **direct)["code"] == 0
    network.until({"r1"})
    network.do(on="r1", run=["ip", "link", "set", "eth0", "address", "02:00:00:00:00:77"])
    told = network.do(
        on="r1", run=["arping", "-U", "-c", "1", "-I", "eth0", "10.9.0.11"]
    )  # as a bond or a moved VM does
    assert told["code"] == 0, told
    network.until({"r1"})
    assert "02:00:00:00:00:77" in network.do(on="d", run=["nft", "list", "ruleset"])["out"]


def test_a_balancer_that_was_killed_is_noticed_and_cleared_away(network: Network, tmp_path: Path) -> None:
    assert network.agent("start", **BALANCED)["code"] == 0
    pid = (tmp_path / "d" / "Director-lb.pid").read_text().split()[0]
    network.do(run=["kill", "-9", pid])
    told = network.agent("monitor", **BALANCED)
    assert told["code"] == 1 and "the balancer has died" in told["said"]
    assert network.agent("stop", **BALANCED)["code"] == 0
    assert network.do(on="d", run=["nft", "list", "ruleset"])["out"].strip() == ""
    assert network.agent("start", **{**BALANCED, "real_servers": "nobody"})["code"] == 6
