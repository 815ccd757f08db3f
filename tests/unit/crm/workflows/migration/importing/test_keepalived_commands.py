"""Commands in keepalived.conf: escapes, shells and time limits; the ports of SMTP_CHECK."""

from pathlib import Path

import pytest
from keepalived_sample import TEXT, imported

from crm.workflows.migration.importing import detect, write

CHECK = """HTTP_GET {
   url {
    path /
   }
  }"""


def with_commands(folder: Path, script: str = "/bin/true", check: str = "") -> tuple[str, str]:
    """Return the statements and the notes for the sample with this script and this check, every 15 s."""
    text = TEXT.replace("script /bin/true", f"script {script}").replace(CHECK, check)
    statements, notes = imported(folder, text.replace("protocol TCP", "protocol TCP\n delay_loop 15"))
    return statements, "\n".join(notes)


@pytest.mark.parametrize(
    ("script", "command"),
    [
        (r'"test \"$(cat /x)\" = ok"', r'"test \"$(cat /x)\" = ok"'),
        (r'"ps | awk \'{print \$1}\'"'.replace(r"\'", "'"), "\"ps | awk '{print $1}'\""),
        ('"[[ -f /x ]] && exit 1 || exit 0"', "\"bash -c '[[ -f /x ]] && exit 1 || exit 0'\""),
        ("\"/bin/bash -c '[[ -f /x ]]'\"", "\"/bin/bash -c '[[ -f /x ]]'\""),
    ],
)
def test_a_command_is_what_keepalived_runs(tmp_path: Path, script: str, command: str) -> None:
    assert f"params command={command} attribute=probe" in with_commands(tmp_path, script=script)[0]


def test_a_slow_command_has_time_until_the_next_check(tmp_path: Path) -> None:
    assert "check_timeout=15s" in with_commands(tmp_path, check="MISC_CHECK {\n misc_path /bin/slow\n }")[0]


def test_the_host_blocks_of_smtp_check_have_ports(tmp_path: Path) -> None:
    hosts = "host {\n connect_ip 10.0.0.2\n connect_port 2525\n }\n host {\n connect_ip 10.9.9.9\n }"
    text, said = with_commands(tmp_path, check=f"SMTP_CHECK {{\n {hosts}\n }}")
    assert "check=smtp check_port=2525" in text
    assert "connect_ip 10.9.9.9 of host: the check goes to the server itself" in said
    assert "connect_ip 10.0.0.2" not in said


def test_without_nat_servers_keep_the_port_of_the_virtual_server(tmp_path: Path) -> None:
    """Without NAT, IPVS cannot change the port, and the Director refuses another one.

    The check still uses the old port.
    """
    path = tmp_path / "keepalived.conf"
    real = " real_server 10.0.0.2 2525 {\n TCP_CHECK {\n }\n }\n"
    path.write_text(
        f"virtual_server 192.0.2.7 25 {{\n protocol TCP\n lb_kind DR\n{real}{real.replace('2525', '2526')}}}\n"
    )
    found = write.joined(detect.read([path]))
    assert 'real_servers="10.0.0.2:25=1"' in write.site_crm(found) and "check_port=2525" in write.site_crm(found)
    assert any("real_server 10.0.0.2 2526: left out" in str(note) for note in found.notes)
