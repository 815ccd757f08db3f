"""A volume fails over to a node that has got another name. DRBD's handlers find the nodes by their host names."""

import pytest
from rig import until
from rig_client import writing
from rig_faults import assert_kept, bring_back, cut_power
from rig_stages import MARKS, booted, clustered, joined, machines
from volume_service import SMALL, await_copy, installed

pytestmark = [pytest.mark.extended, *MARKS]


def test_a_renamed_spare_takes_over_and_bans_its_lost_peer() -> None:
    with machines(booted, clustered, installed, user_mode=True) as rig, writing(rig) as client:
        rig.run("n1", SMALL)
        await_copy(rig, "n1")
        assert "gets the host name alpha" in rig.run("n1", "crm --force cluster rename n2 alpha 2>&1")
        rig.wait("n2", "! systemctl is-active vigild")
        rig.run("n2", "crm cluster start")
        joined(rig, ["n2"])
        await_copy(rig, "n1")
        assert rig.run("n2", "uname -n; cat /etc/hostname") == "alpha\nalpha\n"

        cut_power(rig, "n1")
        until(lambda: any(each.by == "alpha" for each in client.writes[:]), "the renamed node takes writes")
        assert_kept(rig, "n2", "/srv/data/rows", client.writes)
        rig.wait("n2", "cibadmin -Q -o constraints | grep -A3 fence-by-handler | grep alpha")
        bring_back(rig, "n1")
        await_copy(rig, "n2")
        assert "fence-by-handler" not in rig.run("n2", "crm configure show")
