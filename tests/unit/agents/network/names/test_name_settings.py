"""The parameters of a DNS name, and the key files as people have them."""

import random
from contextlib import suppress

import pytest

from agents.common.formats.name_attribute import Standing, Verdict
from agents.network.names import settings
from agents.network.names.settings import Key, Server, Settings

SECRET = "c2VjcmV0//Ngb2YgdGhlIHRlc3Rz+g=="
KEY = Key("hmac-sha256", "shop.key", SECRET)
BIND = f'key "shop.key" {{\n\talgorithm hmac-sha256;\n\tsecret "{SECRET}";\n}};\n'
KNOT = f"# {KEY.text}\nkey:\n  - id: shop.key\n    algorithm: hmac-sha256\n    secret: {SECRET}\n"


@pytest.mark.parametrize("text", [BIND, KNOT, KEY.text, f"# {KEY.text}"])
def test_a_key_survives_editors_and_forms(text: str) -> None:
    for saved in (text, "\ufeff" + text.replace("\n", "  \r\n"), text.replace("\n", ""), text.replace("\n", " ")):
        assert settings.read_key(saved) == KEY


def test_comments_are_no_keys() -> None:
    assert settings.read_key(f'// the key of the shop\n# secret "old";\n{BIND}') == KEY


@pytest.mark.parametrize(
    ("text", "words"),
    [
        (SECRET, "no key"),
        (BIND + BIND, "2 keys"),
        (BIND.replace("sha256", "sha3"), "unknown algorithm"),
        (BIND.replace("==", "="), "damaged"),
        (f"hmac-sha256:{SECRET}:shop", "unusable name"),
    ],
)
def test_a_bad_key_is_explained_and_never_quoted(text: str, words: str) -> None:
    with pytest.raises(ValueError, match=words) as raised:
        settings.read_key(text)
    assert SECRET[:8] not in str(raised.value)


def test_a_node_without_ipv6_takes_that_record_away() -> None:
    given = Settings.of({"name": "Bücher.Example.com.", "addresses": "A=192.0.2.1,2001:DB8:0::1 b=192.0.2.2"})
    assert given.name == "xn--bcher-kva.example.com"
    assert given.records_of("a") == {"A": {"192.0.2.1"}, "AAAA": {"2001:db8::1"}}
    assert given.records_of("B") == {"A": {"192.0.2.2"}, "AAAA": set()}
    with pytest.raises(ValueError, match="c has no address"):
        given.records_of("c")


@pytest.mark.parametrize(
    "server", [Server("::1"), Server("::1", 5353), Server("ns.example.com"), Server("10.0.0.1", 1)]
)
def test_a_server_is_read_as_it_is_written(server: Server) -> None:
    assert settings.read_server(str(server)) == server


@pytest.mark.parametrize(
    "wrong",
    [
        *({"name": each} for each in ("shop", "192.0.2.1", "a..b", "a b.c", "http://a.b", "-a.b")),
        *({"addresses": each} for each in ("192.0.2.1", "a=", "=192.0.2.1", "a=0.0.0.0", "a=fe80::1%eth0", "a=b")),
        *({"servers": each} for each in ("a:0", "a:70000", "10.0.0", "a/b")),
        *({"ttl": each} for each in ("0", "-1", "1h", "90000")),
    ],
)
def test_bad_values_name_what_is_expected(wrong: dict[str, str]) -> None:
    with pytest.raises(ValueError, match="expected"):
        Settings.of({"name": "a.b", "addresses": "a=192.0.2.1", **wrong})


def test_any_text_is_read_or_refused() -> None:
    chance, accepted = random.Random(142), 0
    readers = (settings.read_key, settings.read_name, settings.read_server, settings.read_ttl, Verdict.parse)
    for _ in range(3000):
        text = list(chance.choice((BIND, KNOT, KEY.text, "a.example.com", "[::1]:53", "a=::1", "confirmed 3 x")))
        for _ in range(chance.randrange(4)):
            text[chance.randrange(len(text))] = chance.choice(("", *'\n\0 ":;#.=,[ü\udcff'))
        for read in (*readers, lambda word: settings.read_addresses([word])):
            with suppress(ValueError):
                accepted += bool(read("".join(text)))
    assert accepted > 3000
    assert Verdict.parse("good 30 ns1").standing is Standing.UNKNOWN
