"""Addresses of hosts as users type them, and the texts for hosts that cannot be reached."""

import pytest

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.client import hosts


@pytest.mark.parametrize(
    ("typed", "expected"),
    [
        ("n1", "n1:5412"),
        ("n1:6000", "n1:6000"),
        ("10.0.0.1", "10.0.0.1:5412"),
        ("fd00::5", "[fd00::5]:5412"),
        ("[fd00::5]", "[fd00::5]:5412"),
        ("[fd00::5]:6000", "[fd00::5]:6000"),
        ("node_1.example.com.", "node_1.example.com.:5412"),
    ],
)
def test_a_host_is_read_as_users_write_it(typed: str, expected: str) -> None:
    assert hosts.target(typed)[0] == expected


@pytest.mark.parametrize(
    "typed",
    [
        "https://n1",
        "https://n1:5412/",
        "alice@n1",
        "n1:abc",
        "n1:99999",
        "n1:0",
        "n1:",
        "[fd00::5",
        "[n1]",
        "n1/x",
        " ",
    ],
)
def test_another_text_is_refused_with_the_expected_form(typed: str) -> None:
    with pytest.raises(ApiError, match="not an address; expected a host such as n1") as caught:
        hosts.target(typed)
    assert caught.value.code == errors.BAD_REQUEST


def test_each_reason_tells_what_to_do() -> None:
    head = "failed to connect to all addresses; last error: UNKNOWN: ipv4:10.0.0.9:5412: "
    assert "Is the machine on, and TCP port 6000 open?" in hosts.reason(f"{head}No route to host", 6000)
    assert "another program" in hosts.reason(f"{head}SSL_ERROR_SSL: error:100000f7: WRONG_VERSION_NUMBER: OK", 6000)
    assert "make another certificate" in hosts.reason(f"{head}SSL_ERROR_SSL: CERTIFICATE_VERIFY_FAILED: OK", 6000)
    assert hosts.reason(f"{head}a new text", 6000) == "cannot be reached (UNKNOWN: ipv4:10.0.0.9:5412: a new text)"
