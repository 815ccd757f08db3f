"""docs/recipes/tickets.md: two clusters and one service, which is never active in both."""

import sys
from pathlib import Path

import pytest
from conftest import LabCluster, make_labs
from test_recipes import SORRY, block, here

from crm.shell.lab import cluster
from crm.shell.lab.layout import TieBreaker

pytestmark = [pytest.mark.extended, pytest.mark.integration, pytest.mark.needs("namespaces", "ocf:heartbeat:anything")]

PAGE = "tickets.md"
ONLY_ONE = """
primitive only-one ocf:heartbeat:anything \
    params binfile=/usr/bin/flock cmdline_options="-n -F {lock} sleep infinity" \
    op monitor interval=1s
"""
"""Fails if the other site has locked the same file. It starts before the service and stops after it."""


def told(site: LabCluster, part: str) -> str:
    """Run a part of the page at the site, and return its output."""
    script = f"PATH={Path(sys.executable).parent}:$PATH\n{block(PAGE, part)}"
    ran = cluster.run(site.lab, "n1", ["sh", "-ec", script], text=True, capture_output=True)
    assert ran.returncode == 0, f"{part}: {ran.stdout}{ran.stderr}"
    return str(ran.stdout)


def booth_grants(site: LabCluster) -> bool:
    """Grant the ticket as booth does. A real booth is in test_booth.py."""
    words = "crm_ticket -t service-site -g --force -S owner --attr-value=1 -S expires --attr-value=1893456000 -S term --attr-value=1"
    return cluster.run(site.lab, "n1", words.split(), capture_output=True).returncode == 0


def serves(site: LabCluster) -> bool:
    found = cluster.run(site.lab, "n1", ["curl", "-sm2", "http://10.77.0.100/"], text=True, capture_output=True)
    return "site" in found.stdout


def test_a_service_goes_to_the_other_site_and_comes_back(tmp_path: Path) -> None:
    configuration = here(block(PAGE, "crm")).replace("group service", "group service only-one")
    configuration += ONLY_ONE.format(lock=tmp_path / "lock")
    with make_labs() as make:
        first, second = (make(name, nodes=1, tie_breaker=TieBreaker.NONE) for name in ("a", "b"))
        for site in (first, second):
            page = SORRY.replace("sorry", "site")
            cluster.run(site.lab, "n1", ["tee", "/etc/nginx/nginx.conf"], input=page, text=True, capture_output=True)
            site.configure(f"property fencing-enabled=false\n{configuration}")
        assert "ticket service-site is not granted" in first.crm("n1", "why", "service").stdout
        told(first, "grant")
        first.wait(lambda: serves(first), "the first site serves")
        for here_now, next_one in ((first, second), (second, first)):
            told(here_now, "revoke")
            assert not serves(here_now) and not serves(next_one)
            if next_one is second:
                next_one.wait(lambda: booth_grants(second), "the grant as booth makes it")
            else:
                told(next_one, "grant")
            next_one.wait(lambda site=next_one: serves(site), "the other site serves")
            assert not serves(here_now)
        for site in (first, second):
            assert "Failed Resource Actions" not in site.crm("n1", "status").stdout
