"""With the real DRBD, `crm protect` proposes a volume, also for plain files and for a place that comes later."""

import json
import re

import pytest
from rig import Rig, until
from rig_stages import MARKS, booted, clustered, machines, user_mode_files
from volume_service import PATIENT, await_copy

pytestmark = [pytest.mark.extended, *MARKS]

INSTALL = f"""set -e
{PATIENT}
echo 'notes:x:480:480::/:/bin/false' >> /etc/passwd
echo 'notes:x:480:' >> /etc/group
install -d -o notes -g notes /srv/book /opt/attic
cat > /usr/local/bin/notes <<'END'
#!/bin/sh
while read -r file text; do echo "$text" >> "$file"; done <> /run/notes/orders
END
chmod +x /usr/local/bin/notes
cat > /etc/systemd/system/notes.service <<'END'
[Service]
User=notes
RuntimeDirectory=notes
ExecStartPre=mkfifo /run/notes/orders
ExecStart=/usr/local/bin/notes
END
systemctl daemon-reload
sync
"""


def write(rig: Rig, file: str, text: str) -> None:
    rig.run("n1", f"echo {file} {text} > /run/notes/orders")
    rig.wait("n1", f"grep {text} {file}")


def remedies(rig: Rig) -> list[str]:
    findings = json.loads(rig.attempt("n1", "crm cluster health --json").stdout)["findings"]
    left = (each["remedy"] for each in findings if each["code"] == "state-left-behind")
    return [command for each in left for command in re.findall(r"crm (protect .*)", each)]


def test_all_written_places_go_onto_a_volume_with_only_the_printed_commands() -> None:
    if not user_mode_files():
        pytest.skip("needs User-mode Linux")
    with machines(booted, clustered, user_mode=True) as rig:
        rig.each(INSTALL)
        rig.run("n1", "systemctl start notes")
        write(rig, "/srv/book/page", "before")
        rig.run("n1", "crm --force protect notes")
        assert rig.run("n1", "findmnt -no SOURCE /srv/book").startswith("/dev/drbd")

        write(rig, "/opt/attic/box", "later")
        until(lambda: bool(remedies(rig)), "the new place is a finding", every_s=5)
        rig.run("n1", f"crm --force {remedies(rig)[0]}")
        assert rig.run("n1", "findmnt -no SOURCE /opt/attic").startswith("/dev/drbd")

        await_copy(rig, "n1")
        rig.run("n1", "crm --wait resource move notes n2")
        assert rig.run("n2", "cat /srv/book/page /opt/attic/box").split() == ["before", "later"]
