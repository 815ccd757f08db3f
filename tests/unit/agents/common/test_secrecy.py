"""The rule for what is secret."""

import random
import string

import pytest

from agents.common import secrecy
from agents.runner.command import REASON_LIMIT, clean_reason

INSIDE = [
    "postgresql://app:%@db:5432/shop",
    "redis://:%@cache",
    "amqp://a:%@one,amqp://a:%@two",
    "https://example.org/hook?token=%&room=7",
    "host=db password=% port=5432",
    "host=db password = '% %' port=5432",
    "Server=db;Pwd=%;Database=shop",
    "username=app,password=%,vers=3.0",
    "app:%@tcp(db)/shop",
    "jdbc:oracle:thin:app/%@db",
    "-e MYSQL_ROOT_PASSWORD=% --rm",
    "--requirepass % --port 1",
    "curl -s -u app:% http://db",
    "curl -H 'Authorization: Bearer %' http://db",
    '{"api_key": "%", "room": "7"}',
    'params opt="password=%" port=1',
    '<nvpair value="%" name="bindpw"/><nvpair name="port" value="1"/>',
]


@pytest.mark.parametrize("form", INSIDE)
def test_only_the_credentials_inside_a_value_are_hidden(form: str) -> None:
    chance = random.Random(form)
    for _ in range(50):
        word = "w" + "".join(chance.choices(string.ascii_letters + string.digits + "+/_.~", k=chance.randint(0, 30)))
        hidden = secrecy.shown("options", form.replace("%", word))
        assert hidden == form.replace("% %", "%").replace("%", secrecy.HIDDEN)
        assert secrecy.shown("options", hidden) == hidden


@pytest.mark.parametrize("name", ["passwd", "monpassword", "test_pass", "bindpw", "apikey", "secret_key", "community"])
def test_known_names_are_secret(name: str) -> None:
    assert secrecy.shown(name, "word") == secrecy.HIDDEN


@pytest.mark.parametrize(
    "setting",
    [
        "user=app",
        "bypass=all",
        "smb_passdb_backend=tdbsam",
        "check_passwd_use_empty=true",
        "password_script=/usr/bin/vault",
        "password=lrm://",
        "url=http://db:8080/users/a@example.org",
        "url=qemu+ssh://root@host/system",
    ],
)
def test_other_values_are_shown(setting: str) -> None:
    name, _, value = setting.partition("=")
    assert secrecy.shown(name, value) == value


def test_a_reason_that_is_cut_inside_a_secret_does_not_show_its_beginning() -> None:
    reason = clean_reason("x" * (REASON_LIMIT - 12) + " correct-horse-battery")
    assert secrecy.covered(reason, ["correct-horse-battery"]).endswith(" ******…")


def test_a_short_secret_leaves_longer_words_alone() -> None:
    assert secrecy.covered("cibadmin: mysql -padmin", ["admin"]) == "cibadmin: mysql -p******"


@pytest.mark.parametrize(
    "text",
    [
        '<recipient id="room" value="https://chat.example.org/%"/>',
        "<recipient value='http://chat:8065/hooks/%' id='room'/>",
        '<nvpair id="a" name="webhook_url" value="https://chat.example.org/?key=%"/>',
        "alert chat webhook meta timeout=20s to https://chat.example.org/%",
        'alert chat webhook \\\n    to { "https://chat.example.org/%" meta timeout=5s } \\\n    to HTTPS://other/%',
        "CRM_alert_recipient=https://ntfy.example.org/%",
    ],
)
def test_the_path_of_a_webhook_is_hidden_and_its_host_is_shown(text: str) -> None:
    covered = secrecy.covered(text.replace("%", "planted"))
    assert "planted" not in covered
    assert "example.org" in covered or "chat:8065" in covered


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("url", "http://localhost:8080/health"),
        ("reason", "cannot connect to http://localhost:8080/health"),
        ("recipient", "/var/log/vigil/alerts.log"),
        ("recipient", "admin@example.org"),
    ],
)
def test_other_addresses_are_shown(name: str, value: str) -> None:
    assert secrecy.shown(name, value) == value
