"""Invitations and backups on systems that allow only the algorithms of FIPS."""

import base64
import hashlib
import os
import subprocess
import sys

import pytest

from crm.shell.cluster import backup_file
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
FILES = {"node": "beta"}
STORED = base64.b64decode(
    "VklHSUwgQkFDS1VQIDEK8FyR1ov5Jw1ZzESocRfthKsWdx25eM0p9m4PDypLvwj89Ntr1XT/Dlc+67IsDLs06db3JucNe3OzD6Xj"
    "jOBG/tFyAUp+87FLMRIIVONh2sA="
)
"""A backup of `FILES` that version 0.2 has made."""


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


def test_backups_open_with_and_without_scrypt(monkeypatch):
    def unsupported(*_, **__):
        raise ValueError("[digital envelope routines] unsupported")

    assert backup_file.unpack(STORED, WORD) == FILES
    with monkeypatch.context() as fips:
        fips.setattr(hashlib, "scrypt", unsupported)
        new = backup_file.pack(FILES, WORD)
        assert backup_file.unpack(STORED, WORD) == backup_file.unpack(new, WORD) == FILES
    assert new.startswith(backup_file.FIPS_MAGIC) and backup_file.unpack(new, WORD) == FILES
    with pytest.raises(ShellError, match="password is another one"):
        backup_file.unpack(new, "another horse")
