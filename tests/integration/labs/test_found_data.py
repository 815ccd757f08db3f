"""`crm protect` with its defaults, on two machines with systemd: what it finds follows, or the command refuses."""

import json

import pytest
from conftest import make_labs
from test_protect import Site

pytestmark = [pytest.mark.integration, pytest.mark.needs("namespaces", "systemd", "rsync")]
IDLE = "[Service]\nType=exec\nStateDirectory={}\nExecStart=/bin/sleep infinity\n"


@pytest.fixture(scope="module")
def site():
    with make_labs() as make:
        made = make("found", systemd=True, kind=Site)
        lab = made.lab
        made.configure(
            "property stonith-enabled=true fencing-action=off spare-check-interval=15s\n"
            f"primitive power stonith:fence_vigil_lab params ip={lab.power_address} ipport={lab.power_port()} "
            'pcmk_host_list="n1 n2"\n'
        )
        made.wait_idle("n1")
        yield made


def findings(site, code):
    return [each for each in json.loads(site.sh("n1", "crm status --json", None))["findings"] if each["code"] == code]


def test_a_place_that_is_left_out_stays_so_until_that_is_withdrawn(site):
    site.install("thumbs.service", IDLE.format("thumbs"))
    site.sh("n1", "systemctl start thumbs && echo 1 > /var/lib/thumbs/a")
    site.sh("n1", "crm protect thumbs --leave /var/lib/thumbs")
    assert "thumbs: unchanged" in site.sh("n2", "crm protect thumbs")
    site.wait(lambda: bool(findings(site, "state-left-behind")), "the place is not noticed")
    assert [each["accepted"] for each in findings(site, "state-left-behind")] == ["by --leave"]
    assert "n2 has a copy of /var/lib/thumbs" in site.sh("n1", "crm protect thumbs --no-leave /var/lib/thumbs")
    site.sh("n1", "crm unprotect thumbs")


def test_a_database_that_is_closed_at_the_moment_is_mirrored_only_by_the_name_of_the_risk(site):
    site.install("rows.service", IDLE.format("rows"))
    create = 'import sqlite3; sqlite3.connect("/var/lib/rows/rows.db").execute("create table t (a)")'
    site.sh("n1", f"systemctl start rows && /usr/bin/python3 -c '{create}'")
    said = site.sh("n1", "crm --force protect rows --as-proposed", 1)
    assert "/var/lib/rows/rows.db" in said and "--accept store-in-mirror" in said
    assert "a few seconds" in said and "--data /var/lib/rows" not in said  # The nodes of a lab have no DRBD.
    assert "rows" not in site.sh("n1", "crm configure show")
    assert "n2 has a copy of /var/lib/rows" in site.sh("n1", "crm protect rows --accept store-in-mirror")
    site.sh("n1", "crm unprotect rows")


def test_found_data_survive_a_power_cut_and_so_do_the_spares_own_files(site):
    site.install("notes.service", IDLE.format("notes"))
    site.sh("n1", "systemctl start notes && echo 1 > /var/lib/notes/first")
    site.sh("n2", "mkdir /var/lib/notes && echo own > /var/lib/notes/older")
    command = f"crm protect notes --ip {site.ip(150)}"
    assert "/var/lib/notes/older" in site.sh("n1", command, 1)
    assert "n2 has a copy of /var/lib/notes" in site.sh("n1", f"{command} --force")
    site.sh("n1", "echo 2 > /var/lib/notes/second")
    site.wait(lambda: site.sh("n2", "cat /var/lib/notes/second", None) == "2", "the note does not arrive")

    site.ask("crash", node="n1")
    site.wait(lambda: site.shows("n2", "notes", "ActiveState") == ["active"], "n2 does not take over")
    assert site.sh("n2", "cat /var/lib/notes/*").split() == ["1", "2"]
    assert "/var/lib/notes/older" in site.sh("n2", "crm files list notes")
