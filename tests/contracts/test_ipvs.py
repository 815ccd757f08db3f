"""Vigil's assumptions about IPVS and ipvsadm, checked with real packets in an emulator with Debian's kernel.

Source: ipvsadm(8), Documentation/networking/ipvs-sysctl.rst. Server r1 has weight 1, and r2 has weight 3.
"""

from pathlib import Path
from typing import Any

import emulator
import pytest

pytestmark = [pytest.mark.timeout(emulator.LIMIT_S + 60), pytest.mark.needs("emulator")]


@pytest.fixture(scope="module")
def seen(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    return emulator.run(Path(__file__).with_name("in_emulator_ipvs.py"), tmp_path_factory.mktemp("emulator"))


def test_ipvs_is_chosen_although_its_module_is_not_loaded_yet(seen: dict[str, Any]) -> None:
    assert seen["chosen"] == "ipvs"


@pytest.mark.parametrize("kind", ["tcp", "udp", "sctp", "ipv6", "dr", "tun", "repaired"])
def test_connections_are_shared_by_weight(seen: dict[str, Any], kind: str) -> None:
    assert seen[kind] == ["r1", "r2", "r2", "r2"]


def test_a_server_with_weight_0_or_without_an_entry_gets_no_new_connection(seen: dict[str, Any]) -> None:
    assert set(seen["drained"]) == set(seen["ipv6_changed"]) == {"r1"}


def test_without_servers_the_sorry_page_answers_or_connections_are_refused(seen: dict[str, Any]) -> None:
    assert (seen["sorry"], seen["empty"]) == (["sorry"], ["ConnectionRefusedError"])


def test_a_client_leaves_a_removed_server_although_it_is_persistent_or_keeps_its_port(seen: dict[str, Any]) -> None:
    assert sorted(seen["sticky"]) == [["r1"], ["r2"]]
    assert sorted(seen["one_port"]) == ["r1", "r2"]


def test_a_change_succeeds_after_somebody_else_has_edited_the_table(seen: dict[str, Any]) -> None:
    assert set(seen["edited"]) == {"r2"}


def test_the_kernel_tells_whether_it_has_the_service(seen: dict[str, Any]) -> None:
    assert (seen["there"], seen["there_after_the_end"]) == (True, False)


@pytest.mark.parametrize("method", ["dr", "tun"])
def test_servers_change_behind_a_second_virtual_port(seen: dict[str, Any], method: str) -> None:
    assert seen[f"second_port_{method}"] == {"10.9.0.12:443": 3}


def test_an_edit_changes_the_fingerprint_until_its_repair_and_traffic_does_not(seen: dict[str, Any]) -> None:
    assert (seen["edits"], seen["same_after_traffic"]) == ([[False, True]] * 3, True)


def test_nftables_keeps_a_flow_with_its_server_as_ipvs_does(seen: dict[str, Any]) -> None:
    assert seen["nftables"] == [["r1", True], ["r1", True], ["r2", True], ["r2", True]]
