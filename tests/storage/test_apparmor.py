"""MariaDB under the enforced AppArmor profile of Debian 14's package. PostgreSQL's and Redis's packages have none."""

import pytest
import rig_image
from application_machines import unpack
from applications.table import Application
from rig import Rig
from rig_faults import bring_back, cut_power
from rig_stages import MARKS, booted, clustered, machines, user_mode_files

pytestmark = [pytest.mark.extended, *MARKS]

ADDRESS = "10.77.0.100"
PROFILE = "/etc/apparmor.d/mariadbd"
ENFORCE = f"""set -e
# Debian 12's server has its messages in another folder than the profile's own version.
echo '/usr/share/mysql/** r,' > /etc/apparmor.d/local/mariadbd
echo 'kernel.printk_ratelimit = 0' > /etc/sysctl.d/denials.conf
sysctl -q --system
apparmor_parser --replace {PROFILE}
sync
"""


def with_mariadb(rig: Rig) -> None:
    unpack(rig, [Application("mariadb", "mariadb-server mariadb-backup apparmor", "", {})])
    rig.apparmor.touch()


def confined(rig: Rig) -> None:
    rig.install(rig_image.unpacked("newer-packages") / "mariadbd", PROFILE)
    rig.each(ENFORCE)


def write(rig: Rig, node: str, number: int) -> None:
    """Add the next row on the primary, and wait until each running server has all rows."""
    rig.wait(node, f"ip -o address show to {ADDRESS} | grep . && mariadb -Ne 'select @@read_only' | grep -x 0")
    rig.run(node, f"mariadb -e 'insert into app.t values ({number})'")
    for each in rig.running():
        rig.wait(each, f"mariadb -Ne 'select count(*) from app.t' | grep -x {number}")
        assert rig.run(each, "cat /proc/$(pgrep -ox mariadbd)/attr/current") == "mariadbd (enforce)\n"
        assert not denials(rig, each)


def denials(rig: Rig, node: str) -> list[str]:
    return [line for line in rig.run(node, "dmesg").splitlines() if 'apparmor="DENIED"' in line]


def live(rig: Rig) -> None:
    table = "create database app; create table app.t (k int primary key); insert into app.t values (1)"
    rig.run("n1", f"systemctl start mariadb && mariadb -e '{table}'")
    rig.run("n1", f"crm --force script run mariadb ip={ADDRESS}")
    write(rig, "n1", 2)
    rig.run("n1", "crm resource switchover db")
    write(rig, "n2", 3)
    rig.wait("n1", "crm database status | grep 'has every committed row'")
    cut_power(rig, "n2")
    write(rig, "n1", 4)
    bring_back(rig, "n2")
    write(rig, "n1", 5)
    # The control: the profile forbids the folder of the agent's notes, and a denial shows.
    assert rig.attempt("n1", """mariadb -e "select 1 into outfile '/var/lib/mysql.vigil/control'" """).returncode
    assert denials(rig, "n1")


def test_a_copy_a_switchover_and_a_failover_meet_no_denial() -> None:
    if not user_mode_files():
        pytest.skip("needs User-mode Linux")
    with machines(with_mariadb, booted, confined, clustered, user_mode=True) as rig:
        live(rig)
