"""Where a database listens, and which certificates it has."""

import json
import socket
import ssl
import subprocess

import pytest
from cryptography import x509

from agents.databases import certificates, listening
from agents.databases.certificates import Certificate
from agents.databases.mariadb import tls
from agents.sdk import AgentFailure, Misconfigured
from agents.services.units import sockets
from crm.config import credentials
from crm.config.certificates import END, Role, server_name

LINKS = ["10.0.0.1", "10.1.0.1"]
ALL = ["127.0.0.1", *LINKS, "10.0.0.100"]


@pytest.fixture(autouse=True)
def proc(tmp_path, monkeypatch):
    monkeypatch.setattr(listening, "PROC", tmp_path)


@pytest.mark.parametrize(
    ("theirs", "expected"),
    [
        ("", ALL),
        ("127.0.0.1", ALL),
        ("localhost", ALL),
        ("0.0.0.0", ALL),
        ("*,10.0.0.1", ALL),
        ("10.1.0.1", ALL),
        ("10.0.0.1", ["10.0.0.1", "10.0.0.100"]),
        ("localhost, 10.0.0.1, 203.0.113.1", ["127.0.0.1", "10.0.0.1", "10.0.0.100"]),
    ],
)
def test_a_setting_of_the_site_can_only_narrow_the_addresses(theirs, expected):
    assert listening.choose("cluster,10.0.0.100", LINKS, theirs) == expected


@pytest.mark.parametrize("listen", ["cluster,*", "cluster 0.0.0.0", "cluster,::", "cluster,db.example.com"])
def test_only_single_addresses_stand_beside_the_word_cluster(listen):
    with pytest.raises(Misconfigured, match="only IP addresses"):
        listening.check(listen)


def test_the_kernel_allows_absent_addresses_only_of_the_family_in_use(tmp_path):
    files = [tmp_path / f"sys/net/ipv{version}/ip_nonlocal_bind" for version in (4, 6)]
    for file in files:
        file.parent.mkdir(parents=True)
        file.write_text("0\n")
    listening.allow_absent(["127.0.0.1", "::1", "10.0.0.100"])
    assert [file.read_text().strip() for file in files] == ["1", "0"]
    files[1].unlink()
    with pytest.raises(AgentFailure, match="ip_nonlocal_bind=1"):
        listening.allow_absent(["2001:db8::1"])


@pytest.fixture
def change_cluster(tmp_path, monkeypatch):
    def change(key="ab", address="10.0.0.1"):
        (tmp_path / "keys").write_text(f"1 {key * 32}\n")
        (tmp_path / "keys").chmod(0o600)
        nodes = [{"name": "n1", "endpoints": [{"host": address}]}]
        settings = {"cluster": {"key_file": str(tmp_path / "keys")}, "nodes": nodes}
        (tmp_path / "resolved.json").write_text(json.dumps(settings))

    monkeypatch.setenv("VIGIL_RUN_DIR", str(tmp_path))
    change()
    return change


def test_a_certificate_is_renewed_only_for_a_new_key_or_address(tmp_path, change_cluster):
    made = Certificate(tmp_path, "n1")
    assert (made.renew(), made.renew()) == (True, False)
    change_cluster(key="cd")
    assert made.renew()
    change_cluster(key="cd", address="10.0.0.9")
    assert made.renew()
    ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(made.own)
    [own] = x509.load_pem_x509_certificates(made.own.read_bytes())
    names = [str(each.value) for each in own.extensions.get_extension_for_class(x509.SubjectAlternativeName).value]
    assert {"10.0.0.9", certificates.server_name("n1"), server_name(Role.DATABASE, "n1")} < set(names)
    assert (own.not_valid_after_utc, own.not_valid_before_utc.year, made.own.stat().st_mode & 0o77) == (END, 2000, 0)


def test_a_server_that_has_not_loaded_its_new_certificate_is_asked_again(tmp_path, change_cluster):
    def refuse():
        raise AgentFailure("busy")

    made, loaded = Certificate(tmp_path, "n1"), []
    with pytest.raises(AgentFailure):
        made.keep(refuse)
    for _ in range(2):
        made.keep(lambda: loaded.append(True))
    assert loaded == [True]


def test_no_member_trusts_the_certificate_of_a_database(tmp_path, change_cluster):
    own = x509.load_pem_x509_certificate(credentials.issue(tmp_path / "keys", "n1", Role.DATABASE).certificate)
    trusted = x509.load_pem_x509_certificate(credentials.issue(tmp_path / "keys", "n2", Role.MEMBER).trusted)
    with pytest.raises(ValueError, match="does not match"):
        own.verify_directly_issued_by(trusted)


@pytest.mark.needs("openssl")
def test_mariadb_tells_the_root_of_a_certificate_of_the_site(tmp_path):
    for name, more in (("root", ()), ("db", ("-CA", "root.crt", "-CAkey", "root.key"))):
        words = f"req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -keyout {name}.key -out {name}.crt".split()
        subprocess.run(["openssl", *words, *more], cwd=tmp_path, check=True, capture_output=True)
    root = (tmp_path / "root.crt").read_text()
    assert tls.describe({"ssl_cert": "root.crt"}, tmp_path) == (root, ("root",))
    told = tls.describe({"ssl_cert": "db.crt", "ssl_ca": "root.crt"}, tmp_path).text()
    assert tls.OfSite.parse(told) == (root, ("db",))
    with pytest.raises(AgentFailure, match="CN=root in ssl_ca"):
        tls.describe({"ssl_cert": "db.crt"}, tmp_path)


@pytest.mark.parametrize(
    ("names", "own", "host"),
    [
        (("n1", "10.0.0.1"), (), "10.0.0.1"),
        (("db.example.com", "n2.example.com", "N1.example.com"), ("N1.example.com",), "N1.example.com"),
        (("*.example.com",), ("*.example.com",), "n1.example.com"),
        (("db.example.com", "db1.example.com"), ("db.example.com", "db2.example.com"), "db1.example.com"),
        (("db.example.com",), ("db.example.com",), "10.0.0.1"),
        (("10.0.0.9",), (), "10.0.0.1"),
    ],
)
def test_a_standby_of_mariadb_connects_to_a_name_of_its_primary_alone(names, own, host):
    assert tls.choose_host("n1", "10.0.0.1", names, own) == host


@pytest.mark.parametrize(
    ("bound", "wanted", "reasons"),
    [
        ("*", "*", ()),
        ("::1,10.0.0.1", "10.0.0.1,::1", ()),
        ("*", "10.0.0.1", ("fewer addresses",)),
        ("10.0.0.1", "10.0.0.1,10.0.0.2", ("bind",)),
        ("10.0.0.1", "*", ("bind",)),
    ],
)
def test_a_server_needs_a_restart_for_other_addresses(bound, wanted, reasons):
    assert listening.pending(bound, wanted, "bind") == reasons


@pytest.mark.needs("ss")
def test_the_clients_of_a_port_are_found_with_the_address_that_they_use():
    with socket.create_server(("127.0.0.2", 0)) as server:
        port = server.getsockname()[1]
        with socket.create_connection(("127.0.0.2", port), source_address=("127.0.0.3", 0)):
            assert sockets.connections([str(port)]) == {("127.0.0.2", "127.0.0.3")}
