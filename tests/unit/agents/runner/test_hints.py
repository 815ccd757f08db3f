"""Hints that explain a failure to the user."""

import re
import shlex

import pytest

from agents.runner.diagnosis.hints import SHORT_LIFE, Failure, hint, of_entry
from agents.types import ExecStatus


@pytest.mark.parametrize(
    ("failure", "expected"),
    [
        (Failure("ocf", "it", "monitor", rc=1), "monitor must return 7"),
        (Failure("ocf", "it", "stop", rc=7), "must return 0 when the service is stopped already"),
        (Failure("ocf", "it", "monitor", 10_000, rc=0, expected=8), "must return 8"),
        (Failure("lsb", "it", "monitor", 10_000, rc=7), "no proper status"),
        (Failure("lsb", "it", "monitor", rc=1), "must answer 0 or 3"),
        (Failure("ocf", "it", "start", rc=127), "not installed"),
        (
            Failure(
                "ocf", "pgsql", "start", rc=4, reason="Directory /srv/db is not writable by postgres", resource="db"
            ),
            "give the user postgres the right to use it (namei -l /srv/db shows the rights), then: crm resource cleanup db",
        ),
        (Failure("ocf", "it", "start", rc=2, reason="it: 5: Syntax error: end of file unexpected"), "sh -n"),
        (Failure("ocf", "it", "start", rc=2, reason="port is no number"), "--validate"),
        (Failure("ocf", "it", "start", rc=1, status=4, reason="start was ended by signal 9"), "memory"),
        (Failure("ocf", "it", "start", rc=4, status=4), "chmod"),
        (Failure("ocf", "it", "start", status=ExecStatus.NO_SECRETS), "cibsecret sync on a node that has the secret"),
        (
            Failure("ocf", "nginx", "start", rc=5, status=7, provider="heartbeat"),
            "(Debian: apt install --reinstall resource-agents)",
        ),
        (
            Failure(
                "ocf", "IPaddr2", "start", rc=1, reason="[findif] failed: Unable to find nic or netmask.", resource="ip"
            ),
            "crm resource param ip set ip ADDRESS",
        ),
        (Failure("ocf", "it", "start", rc=5), "a program, a file or a device"),
        (
            Failure("ocf", "apache", "start", rc=5, reason="environment is invalid, resource considered stopped"),
            "a program, a file",
        ),
        (
            Failure("ocf", "x", "start", rc=5, reason="Setup problem: couldn't find command: nginx"),
            "install the program",
        ),
        (Failure("ocf", "x", "start", rc=5, reason="/usr/sbin/httpd does not exist"), "install the program"),
        (
            Failure(
                "ocf", "Filesystem", "start", rc=5, reason="Couldn't find device [/dev/vdz]. Expected /dev/??? to exist"
            ),
            "/dev/vdz is missing there",
        ),
        (
            Failure("ocf", "x", "start", rc=5, reason="Config file /etc/x/y.conf doesn't exist."),
            "/etc/x/y.conf is missing there",
        ),
        (Failure("ocf", "it", "start", rc=5, status=7, reason="its lines end as on Windows (CR LF)"), "sed"),
        (Failure("systemd", "web", "start", rc=5, status=7, reason="systemd does not run on this machine"), "ocf:"),
        (
            Failure(
                "ocf",
                "it",
                "start",
                rc=1,
                status=2,
                reason="start did not end within 20 s (the agent advises 120 s)",
                resource="web",
            ),
            "crm configure set web.start.timeout 120s",
        ),
        (Failure("ocf", "it", "start", rc=1, status=2, resource="web"), "crm resource trace web start"),
        (Failure("ocf", "it", "start", rc=4, resource="web"), "crm resource trace web start"),
        (Failure("ocf", "it", "start", rc=1, reason="KeyError: 'OCF_RESKEY_port'"), "no default for port"),
        (Failure("systemd", "web", "start", rc=1, reason="bind(): Address already in use"), "ss -tulpn"),
        (
            Failure("systemd", "web", "start", rc=1, reason="bind() to 0.0.0.0:80 failed: Address already in use"),
            "another program has port 80 (",
        ),
        (Failure("ocf", "it", "stop", rc=1, reason="no pid file", resource="web"), "crm resource cleanup web"),
        (
            Failure("ocf", "x", "start", rc=1, reason='write() "/srv/db/a.pid" failed (28: No space left on device)'),
            "(df -h /srv/db shows it)",
        ),
        (
            Failure("ocf", "x", "start", rc=1, reason="FATAL: could not open /var/lib/db/data: Permission denied"),
            "(ls -l /var/lib/db/data)",
        ),
        (
            Failure("ocf", "x", "start", rc=5, reason="/etc/x/a.conf is ok; open() /srv/b/pid: Read-only file system"),
            "(findmnt /srv/b shows",
        ),
        (Failure("ocf", "x", "start", rc=1, reason="touch: cannot touch 'x': Read-only file system"), "(findmnt shows"),
        (Failure("ocf", "x", "monitor", 10, reason="curl: (60) SSL: certificate has expired"), "renew the certificate"),
        (Failure("stonith", "fence_x", "start", reason="pdu.example: Name or service not known"), "/etc/resolv.conf"),
        (Failure("ocf", "it", "monitor", 10_000, rc=7, reason=f"{SHORT_LIFE}, twice"), "before the service"),
    ],
)
def test_the_usual_mistakes_are_named(failure: Failure, expected: str) -> None:
    assert expected in hint(failure)


APACHE = "AH00526: Syntax error on line 11 of /etc/apache2/shop.conf: Invalid command"


@pytest.mark.parametrize(
    ("reason", "place"),
    [
        (APACHE, "line 11 of /etc/apache2/shop.conf"),
        (f"{APACHE} (start did not end within 20 s)", "line 11 of /etc/apache2/shop.conf"),
        ('nginx: [emerg] unknown directive "lissten" in /etc/nginx/nginx.conf:7', "line 7 of /etc/nginx/nginx.conf"),
        (
            "[ALERT] parsing [/etc/haproxy/haproxy.cfg:24] : unknown keyword 'bnd'",
            "line 24 of /etc/haproxy/haproxy.cfg",
        ),
        ("postmulti: fatal: /etc/postfix/main.cf, line 12: missing '='", "line 12 of /etc/postfix/main.cf"),
        (
            'FATAL: syntax error in file "/etc/db/postgresql.conf" line 5, near token',
            "line 5 of /etc/db/postgresql.conf",
        ),
        (
            "Found option without preceding group in config file /etc/mysql/my.cnf at line 1",
            "line 1 of /etc/mysql/my.cnf",
        ),
        ("Error in configuration file /etc/dovecot/dovecot.conf line 9: Unknown setting", "line 9 of /etc/dovecot"),
    ],
)
def test_an_error_in_a_configuration_file_suggests_a_fix_not_a_longer_timeout(reason: str, place: str) -> None:
    for status in (ExecStatus.DONE, ExecStatus.TIMEOUT):
        said = hint(Failure("ocf", "it", "start", rc=1, status=status, reason=reason, resource="web"))
        assert said.startswith(f"correct {place}") and said.endswith(", then: crm resource cleanup web")


def test_an_error_of_the_program_is_not_blamed_on_the_timeout() -> None:
    reason = "mysqld: unknown variable 'x=1' (start did not end within 20 s)"
    said = hint(Failure("ocf", "it", "start", rc=1, status=2, reason=reason, resource="db"))
    assert said == "repair what it reports, then: crm resource cleanup db"
    stop = reason.replace("start", "stop")
    assert "nothing of it runs" in hint(Failure("ocf", "it", "stop", rc=1, status=2, reason=stop, resource="db"))


@pytest.mark.parametrize("reason", ["/usr/lib/ocf/lib/x.sh:12: bad", "no answer from http://10.0.0.1:80", "/dev/sdb:1"])
def test_a_line_of_a_program_and_an_address_are_no_configuration(reason: str) -> None:
    assert "correct line" not in hint(Failure("ocf", "it", "start", rc=1, reason=reason))


def test_a_failure_that_explains_itself_gets_no_hint() -> None:
    assert hint(Failure("ocf", "it", "start", rc=1, reason="port 80 is taken")) == ""
    assert hint(Failure("ocf", "it", "monitor", 10_000, rc=7)) == ""
    assert hint(Failure("stonith", "fence_x", "start", rc=1, status=4)) == ""


def test_a_failure_is_read_from_the_status_section() -> None:
    entry = {"operation": "start", "interval": "0", "rc-code": "1", "op-status": "2", "transition-key": "3:4:0:uuid"}
    failure = of_entry({"id": "web:1", "class": "ocf", "provider": "x", "type": "it"}, entry)
    assert failure == Failure("ocf", "it", "start", 0, 1, int(ExecStatus.TIMEOUT), "", 0, "web", "x")
    assert of_entry({}, {"rc-code": "?"}).rc == 1


@pytest.mark.parametrize("path", ["/etc", "/srv/x;id>/tmp/y", "/a/$(id)", "/a/`id`|sh", "/a/it's", "/a/*"])
@pytest.mark.parametrize(
    ("said", "command"),
    [
        ("{} is not writable by user odd", r"\((namei -l .*) shows"),
        ("{} is not owned by odd", r"\((namei -l .*) shows"),
        ("the disk of {} is full", r"\((du .*) \| sort"),
        ("{} is not mounted, although", r", (mount .*), then"),
    ],
)
def test_a_line_of_a_log_gives_no_files_away_and_stays_one_word(said: str, command: str, path: str) -> None:
    advice = hint(Failure("systemd", "shop", "monitor", 10_000, reason=f"it logged: {said.format(path)}"))
    (line,) = re.findall(command, advice)
    assert shlex.split(line)[-1] == path and line.endswith(shlex.quote(path))
    assert not re.search(r"\b(chown|chmod|rm)\b", advice)
