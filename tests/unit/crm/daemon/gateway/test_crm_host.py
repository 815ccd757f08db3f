"""`crm --host` has the same output and effect as `crm` on the node."""

import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from gateway_standin import Node

CRM = Path(sys.executable).parent / "crm"


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with Node(tmp_path_factory.mktemp("gateway")) as made:
        yield made


@pytest.fixture(scope="module")
def alice(node: Node) -> str:
    return str(node.user("alice"))


def crm(*words: str, text: str = "", **environment: str) -> tuple[int, str, str]:
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("VIGIL_", "CIB_"))}
    ran = subprocess.run(
        [str(CRM), *words],
        input=text,
        capture_output=True,
        text=True,
        check=False,
        timeout=60,
        env=inherited | {"HOME": "/nonexistent", **environment},
    )
    # Mask the time of day and the author of a change.
    said = re.sub(r"\d\d:\d\d:\d\d|(?<=by )\S+", "-", ran.stdout)
    return ran.returncode, said, ran.stderr


SCRIPT = """\
node standby n2
resource stop web
site ticket grant T
site ticket show T
status
configure show
node show
why web
resource status
"""


def test_texts_and_exit_codes_are_those_of_the_node(node: Node, alice: str) -> None:
    for text, words in ((SCRIPT, ["--force"]), ("", ["resource", "stop", "nix"]), ("", ["node", "frobnicate"])):
        here = crm("--run-dir", str(node.folder), *words, text=text)
        there = crm("--host", node.host, "--certificate", alice, *words, text=text)
        assert there == here
        assert there[1] or there[2]


def test_a_script_goes_through_one_tunnel(node: Node, alice: str) -> None:
    code, said, fault = crm(text="node standby n2\nnode online n2\n", VIGIL_HOST=node.host, VIGIL_CERTIFICATE=alice)
    assert (code, fault) == (0, "")
    assert said == "n2 is on standby\nn2 may run resources\n"


def test_an_environment_that_names_two_clusters_needs_a_choice(node: Node, alice: str) -> None:
    both = {"VIGIL_HOST": node.host, "VIGIL_CERTIFICATE": alice, "VIGIL_RUN_DIR": str(node.folder)}
    code, said, fault = crm("node", "standby", "n2", **both)
    assert (code, said) == (1, "")
    assert "VIGIL_HOST and VIGIL_RUN_DIR are both set" in fault
    assert crm("--run-dir", str(node.folder), "node", "list", **both)[0] == 0


def test_without_a_certificate_or_a_host_it_says_what_to_do(node: Node, alice: str, tmp_path: Path) -> None:
    code, said, fault = crm("--host", node.host, "status", HOME=str(tmp_path), XDG_CONFIG_HOME="")
    assert (code, said) == (1, "")
    assert fault.startswith(f"crm: there is no certificate {tmp_path}/.config/vigil/certificate.pem; on a node, ")
    code, said, fault = crm("--certificate", alice, "--host", "127.0.0.1:1", "node", "standby", "n2")
    assert (code, said) == (1, "")
    assert fault == "crm: 127.0.0.1:1: no vigil-gateway listens there (systemctl enable --now vigil-gateway)\n"


def test_hosts_that_cannot_be_reached_are_skipped_and_explained(node: Node, alice: str) -> None:
    code, said, _ = crm("--certificate", alice, "--host", f"https://n1,127.0.0.1:1,{node.host}", "node", "online", "n2")
    assert (code, said) == (0, "n2 may run resources\n")
    code, _, fault = crm("--certificate", alice, "--host", "https://n1,127.0.0.1:1", "node", "online", "n2")
    assert code == 1
    assert re.fullmatch(
        r"crm: no host answers:\n  https://n1: not an address.*\n  127.0.0.1:1: no vigil-gateway.*\n", fault
    )


def test_commands_for_the_local_machine_are_refused(node: Node, alice: str) -> None:
    for line in (
        "cluster restart",
        "cluster certificate bob",
        "maintenance action web start",
        "configure validate-all web",
    ):
        code, said, fault = crm("--host", node.host, "--certificate", alice, *line.split())
        assert (code, said) == (1, "")
        assert "works on the machine where it runs: run it on a node, without --host" in fault
    code, said, _ = crm("--host", node.host, "--certificate", alice, "cluster", "certificate", "--list")
    assert code == 0
    assert "alice  until 9999-01-01" in said
