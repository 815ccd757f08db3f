"""What the takeover makes of the answers of the other nodes' ports."""

import socket
from types import SimpleNamespace

import pytest

from agents.checks.port_probe import Answer, knock
from crm import config as configuration
from crm.shell.cluster import firewall, setup
from crm.shell.session import ShellError
from crm.shell.takeover import closed_ports


def warnings(monkeypatch: pytest.MonkeyPatch, tcp: Answer, udp: Answer, *, force: bool = False) -> list[str]:
    monkeypatch.setattr(firewall, "knock", lambda kind, *_: tcp if kind == socket.SOCK_STREAM else udp)
    monkeypatch.setattr(setup, "absent_addresses", lambda config: [] if config.node.name == "n2" else ["any"])
    nodes = [(f"n{number}", [f"192.0.2.{number}", f"198.51.100.{number}"]) for number in (1, 2, 3)]
    links = [configuration.Link("unicast", port, "", "", 1) for port in (5410, 5416)]
    said: list[str] = []
    config = configuration.example("shop", nodes, this_node="n1", links=links)
    closed_ports.check(SimpleNamespace(force=force, warn=said.append), config)
    return said


@pytest.mark.parametrize("closed", [Answer.SILENT, Answer.REJECTED])
@pytest.mark.parametrize("protocol", ["TCP", "UDP"])
def test_a_closed_port_stops_the_takeover_unless_it_is_forced(
    monkeypatch: pytest.MonkeyPatch, protocol: str, closed: Answer
) -> None:
    answers = (closed, Answer.FREE) if protocol == "TCP" else (Answer.FREE, closed)
    with pytest.raises(ShellError) as caught:
        warnings(monkeypatch, *answers)
    for text in ("\n".join(caught.value.items), "\n".join(warnings(monkeypatch, *answers, force=True))):
        assert f"{protocol} port 5416 of n3 (198.51.100.3)" in text
        assert "of n1" in text and "of n2" not in text
        assert all(each in text for each in ("--add-port=5416/udp", "ufw allow 5410/tcp", "tcp dport 5411 accept"))


def test_a_node_that_has_switched_or_is_off_stops_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    assert warnings(monkeypatch, Answer.LISTENS, Answer.SILENT) == []
    assert "could not be tried" in warnings(monkeypatch, Answer.ABSENT, Answer.ABSENT)[-1]


def test_a_port_needs_no_listener_to_be_tried() -> None:
    with socket.socket() as own:
        own.bind(("127.0.0.1", 0))
        assert knock(socket.SOCK_STREAM, "", *own.getsockname()) is Answer.FREE
        own.listen()
        assert knock(socket.SOCK_STREAM, "", *own.getsockname()) is Answer.LISTENS
