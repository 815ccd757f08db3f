"""Invitations and backups on systems that allow only the algorithms of FIPS, and with the last release."""

import hashlib
import os
import subprocess
import sys
import types
from pathlib import Path

import pytest
import test_invitation
from test_invitation import FILES, invited

from crm.shell.cluster import backup_file, handover
from crm.shell.session import ShellError

WITHOUT_ED25519 = """openssl_conf = all
[all]
ssl_conf = tls
[tls]
system_default = policy
[policy]
SignatureAlgorithms = ECDSA+SHA256:ECDSA+SHA384:rsa_pss_rsae_sha256
Groups = secp256r1:secp384r1
"""
JOIN = """import sys
from crm.shell.cluster.handover import Token, received
with received(Token.parse(sys.argv[1])) as files:
    print(files["node"])
"""
INVITE = """from crm.shell.cluster.handover import Invitation
invitation = Invitation("127.0.0.1", 0)
print(invitation.token, flush=True)
invitation.serve({"node": "beta"}, 120, print)
"""
WORD = "correct horse"


def released(name, monkeypatch):
    """Return a module of crm.shell.cluster as the last release has it."""
    words = ["git", "show", f"bf580aa2:crm/shell/cluster/{name}.py"]
    shown = subprocess.run(words, cwd=Path(__file__).parent, capture_output=True, check=True)
    module = types.ModuleType(f"released_{name}")
    monkeypatch.setitem(sys.modules, module.__name__, module)
    exec(shown.stdout, module.__dict__)
    return module


@pytest.fixture
def strict(tmp_path):
    (tmp_path / "openssl.cnf").write_text(WITHOUT_ED25519)
    return {**os.environ, "OPENSSL_CONF": str(tmp_path / "openssl.cnf")}


def join(token, environment):
    words = [sys.executable, "-c", JOIN, str(token)]
    return subprocess.run(words, env=environment, capture_output=True, text=True, check=False)


def test_a_machine_joins_if_the_policy_has_no_ed25519(strict):
    with subprocess.Popen([sys.executable, "-c", INVITE], env=strict, stdout=subprocess.PIPE, text=True) as member:
        joined = join(member.stdout.readline(), strict)
        assert joined.stdout == "beta\n", joined.stderr


@pytest.mark.needs("commit:bf580aa2")
def test_a_machine_of_the_last_release_joins(monkeypatch):
    earlier = released("handover", monkeypatch)
    with invited() as (token, said), earlier.received(earlier.Token.parse(str(token))) as files:
        assert files == FILES
    assert said == ["joined"]


@pytest.mark.needs("commit:bf580aa2")
def test_a_member_of_the_last_release_invites_and_a_policy_that_forbids_it_is_named(monkeypatch, strict):
    monkeypatch.setattr(test_invitation, "Invitation", released("handover", monkeypatch).Invitation)
    with invited(limit_s=120) as (token, said):
        refused = join(token, strict)
        with handover.received(token) as files:
            assert files == FILES
    assert said[-1] == "joined"
    assert "upgrade the member first" in refused.stderr


@pytest.mark.needs("commit:bf580aa2")
def test_backups_open_with_and_without_scrypt(monkeypatch):
    def unsupported(*_, **__):
        raise ValueError("[digital envelope routines] unsupported")

    earlier = released("backup_file", monkeypatch)
    old = earlier.pack(FILES, WORD)
    assert earlier.unpack(backup_file.pack(FILES, WORD), WORD) == FILES
    with monkeypatch.context() as fips:
        fips.setattr(hashlib, "scrypt", unsupported)
        new = backup_file.pack(FILES, WORD)
        assert backup_file.unpack(old, WORD) == backup_file.unpack(new, WORD) == FILES
    assert new.startswith(backup_file.FIPS_MAGIC) and backup_file.unpack(new, WORD) == FILES
    with pytest.raises(ShellError, match="password is another one"):
        backup_file.unpack(new, "another horse")
    with pytest.raises(ShellError, match="newer version"):
        earlier.unpack(new, WORD)
