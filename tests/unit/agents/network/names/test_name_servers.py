"""Updates and questions with a real Knot on loopback, and keys from its keymgr. No resolver is asked."""

import subprocess
from collections.abc import Iterator
from dataclasses import replace

import dns.message
import dns.query
import pytest
from fence_endpoints import free_port, process

from agents.common.formats.name_attribute import Standing
from agents.network.names.keeper import Keeper
from agents.network.names.servers import DnsError, NameServers
from agents.network.names.settings import Settings, read_key

pytestmark = pytest.mark.needs("knotd", "keymgr")
ZONE = "$TTL 300\n@ SOA ns1 root 1 5 2 600 1\n@ NS ns1\nns1 A 127.0.0.1\nalias CNAME ns1\nsub NS elsewhere.invalid.\n"


@pytest.fixture(scope="module")
def given(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Settings]:
    folder, port = tmp_path_factory.mktemp("knot"), free_port()
    key = subprocess.check_output(["keymgr", "-t", "shop"], text=True)
    (folder / "example.com.zone").write_text(ZONE)
    (folder / "conf").write_text(
        f"server:\n  rundir: {folder}\n  listen: 127.0.0.1@{port}\nlog:\n  - target: stdout\n    any: info\n"
        f"database:\n  storage: {folder}\n{key}acl:\n  - id: shop\n    key: shop\n    action: update\n"
        "    update-owner: name\n    update-owner-name: [shop.example.com.]\n"
        f"zone:\n  - domain: example.com\n    storage: {folder}\n    acl: shop\n"
    )
    with process(["stdbuf", "-oL", "knotd", "-c", str(folder / "conf")], folder / "log", "loaded, serial"):
        parameters = {"name": "shop.example.com", "addresses": "a=192.0.2.1,2001:db8::1 b=192.0.2.2", "key": key}
        yield Settings.of({**parameters, "servers": f"127.0.0.1:{port}"})


def servers_of(given: Settings) -> NameServers:
    return NameServers(given, list, given.servers[0].port)


def ask(given: Settings, name: str, kind: str) -> list[str]:
    answer = dns.query.tcp(dns.message.make_query(name, kind), "127.0.0.1", 10, given.servers[0].port).answer
    return [str(each) for records in answer for each in records]


def test_each_keeper_takes_the_whole_name(given: Settings) -> None:
    for node, addresses in (("a", ["192.0.2.1", "2001:db8::1"]), ("b", ["192.0.2.2"])):
        assert Keeper(given, node, 60, lambda: servers_of(given)).round() == (Standing.CONFIRMED, 30, "ns1.example.com")
        assert ask(given, given.name, "A") + ask(given, given.name, "AAAA") == addresses


def test_the_trial_of_a_key_changes_nothing(given: Settings) -> None:
    before, servers = ask(given, "example.com", "SOA"), servers_of(given)
    servers.try_update(servers.find_zone(), given.records_of("a"))
    assert ask(given, "example.com", "SOA") == before


@pytest.mark.parametrize(
    ("name", "key", "words"),
    [
        ("other.example.com", {}, "key shop"),
        ("shop.example.com", {"name": "unknown"}, "does not know the key unknown"),
        ("shop.example.com", {"secret": "AAAA"}, "has another secret for the key shop"),
        ("alias.example.com", {}, "is an alias of ns1.example.com"),
        ("a.sub.example.com", {}, "are unknown"),
        ("shop.example.org", {}, "are unknown"),
    ],
)
def test_the_trial_names_the_obstacle(given: Settings, name: str, key: dict[str, str], words: str) -> None:
    servers = servers_of(replace(given, name=name, key=read_key(given.key)._replace(**key).text))
    with pytest.raises(DnsError, match=words):
        servers.try_update(servers.find_zone(), given.records_of("a"))
