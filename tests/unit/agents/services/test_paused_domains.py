"""Debian's VirtualDomain takes a paused guest for running, so a condition reads libvirt's state."""

import pytest

from agents.checks.__main__ import inspect
from agents.checks.check import Check, Topic
from agents.services.guests import domain


def codes(config, *, active=True, provided=()):
    check = Check(Topic.DOMAIN, "vm", {"config": str(config), "active": active, "provided": provided})
    return [each.code for each in inspect(check).obstacles]


@pytest.mark.parametrize(
    ("state", "reason", "job", "paused"),
    [
        ("running", "booted", "none", False),
        ("paused", "snapshot", "snapshot", False),
        ("paused", "migration", "migration out", False),
        ("paused", "ioerror", "none", True),
        ("paused", "api error", "none", True),
        ("crashed", "panicked", "none", True),
    ],
)
def test_only_a_pause_that_no_job_ends_is_reported(tmp_path, monkeypatch, state, reason, job, paused):
    monkeypatch.setattr(domain, "RUN", tmp_path)
    monkeypatch.setattr(domain.Domain, "pid", lambda _: 1)
    (tmp_path / "config").write_text("<domain><name>mail</name></domain>")
    (tmp_path / "mail.xml").write_text(f"<domstatus state='{state}' reason='{reason}'><job async='{job}'/></domstatus>")
    assert codes(tmp_path / "config") == ["guest-paused"] * paused


def test_a_spare_needs_the_xml_unless_another_resource_mounts_it(tmp_path):
    assert codes("/nowhere/vm.xml", active=False) == ["path-missing"]
    assert codes("/nowhere/vm.xml", active=False, provided=["/nowhere"]) == []
    (tmp_path / "cut.xml").write_text("<domain>")
    assert codes(tmp_path / "cut.xml", active=False) == ["path-unusable"]
