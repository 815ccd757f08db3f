"""A Python agent uses the distribution's libraries beside the self-contained package, as the manual describes."""

from pathlib import Path

import pytest
from plain_servers import LIMIT_S, ROOTS, apt, found_cluster, give, single, slowly
from test_pacemakers_place import shell, typed

pytestmark = [pytest.mark.extended, pytest.mark.needs("systemd", str(ROOTS[11])), pytest.mark.timeout(3600)]

# Vigil has its own lxml, which is compiled for another Python.
IMPORTS = "import requests, lxml.etree"
AGENT = "/usr/lib/ocf/resource.d/own/shop"


def test_an_agent_imports_the_libraries_of_the_oldest_debian(dist: Path, tmp_path: Path) -> None:
    with single(tmp_path, ROOTS[11]) as server:
        give(server, dist, "vigil_*_amd64.deb", "vigil.deb")
        apt(server, "install /root/vigil.deb")
        typed(server, "crm ra new shop --python /usr/bin/python3 --folder /usr/lib/ocf/resource.d < /dev/null")
        typed(server, f"echo '{IMPORTS}' >> {AGENT}")
        assert shell(server, f"{AGENT} monitor").returncode == 5

        apt(server, "install python3-requests python3-lxml")
        slowly(server, "crm ra lint ocf:own:shop && crm ra test --strict ocf:own:shop")
        found_cluster(server)
        typed(server, "crm --force configure property fencing-enabled=false")
        typed(server, "crm configure primitive shop ocf:own:shop op monitor interval=5s && crm resource trace shop")
        traced = "grep -r 'monitor returns RUNNING' /run/vigil/trace_ra"
        server.wait(lambda: shell(server, traced).returncode == 0, "no traced monitor finds the service", LIMIT_S)
        assert typed(server, "find /usr/lib/vigil -name '*cpython-39*'") == ""
