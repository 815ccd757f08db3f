"""`crm alert add`, and what the agent then sends to a server on the loopback."""

import json
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from lxml import etree
from test_alert_agents import run

from agents.services import alert_senders
from crm.admin.verbs import alerts
from crm.health.alerts.configuration import Configuration, Kind
from crm.shell.main import start

TEXT = "shop is down, because <!channel> @all *a_b* & [x](y) 磁盘."
DOWN = {"kind": "health", "state": "problem", "desc": TEXT, "remedy": "crm why shop", "cluster": "web"}
EMPTY = (
    '<cib epoch="1" num_updates="0" admin_epoch="0" validate-with="pacemaker-4.0"><configuration><crm_config/><nodes/>'
    "<resources/><constraints/>{}</configuration><status/></cib>"
)


def posted(form: str, **more: str) -> tuple[str, dict[str, str], str]:
    found = []

    class Chat(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            found.append((self.path, dict(self.headers), self.rfile.read(int(self.headers["Content-Length"])).decode()))
            self.send_response(202 if form == "teams" else 200)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Chat) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        done = run("webhook", {**DOWN, **more, "recipient": f"http://127.0.0.1:{server.server_port}/hook"}, format=form)
    assert done.returncode == 0, done.stderr
    assert form == "json" or "/hook" not in found[0][2]
    return found[0]


def test_slack_and_mattermost_get_no_markup_and_no_mention() -> None:
    slack = json.loads(posted("slack")[2])
    assert slack["mrkdwn"] is False and "&lt;!channel&gt; @\u200ball *a_b* &amp;" in slack["text"]
    assert "\\<!channel\\> @\u200ball \\*a\\_b\\*" in json.loads(posted("mattermost")[2])["text"]


def test_discord_confirms_a_message_within_its_limit() -> None:
    path, _, body = posted("discord", remedy="*" * 5000)
    assert path == "/hook?wait=true"
    assert len(json.loads(body)["content"]) <= 2000 and json.loads(body)["allowed_mentions"] == {"parse": []}


def test_teams_gets_an_adaptive_card() -> None:
    (attachment,) = json.loads(posted("teams")[2])["attachments"]
    assert attachment["contentType"] == "application/vnd.microsoft.card.adaptive"
    assert [each["inlines"][0]["text"] for each in attachment["content"]["body"]][:2] == [TEXT, "crm why shop"]


def test_ntfy_gets_plain_text_within_its_limit() -> None:
    _, headers, body = posted("ntfy", remedy="磁" * 5000)
    assert body.startswith(TEXT) and len(body.encode()) <= 4096 and headers["Priority"] == "high"


@pytest.mark.parametrize("form", ["mattermost", "slack", "json"])
@pytest.mark.parametrize("mention", ["_@all", "x_@here_", ".@channel", "²@ALL", "<!channel>", "<!here>"])
def test_no_text_calls_a_whole_channel(form: str, mention: str) -> None:
    text = json.loads(alert_senders.FORMATS[form]({**DOWN, "desc": f"getty@tty1 {mention}"}))["text"].lower()
    assert "getty@tty1" in text
    assert not any(each in text for each in ("@all", "@here", "@channel", "<!channel>", "<!here>"))


@pytest.mark.parametrize("mention", ["&#64;all", "&commat;here", "@&#x61;ll", "<users/all>", "@room"])
def test_other_spellings_of_a_mention_are_broken_in_the_text_and_kept_in_the_data(mention: str) -> None:
    sent = json.loads(alert_senders.body({**DOWN, "desc": mention}))
    assert sent["desc"] == mention and mention not in sent["text"]


def test_the_cut_of_a_long_text_makes_no_mention() -> None:
    desc = " " * (alert_senders.MAX_CHAT_BYTES - len("@all")) + "@allowed"
    assert "@all" not in json.loads(alert_senders.FORMATS["slack"]({**DOWN, "desc": desc}))["text"]


@pytest.mark.parametrize(
    ("given", "used"),
    [
        ("discord.com/api/webhooks/1/x?thread_id=2", "discord.com/api/v10/webhooks/1/x?thread_id=2&wait=true"),
        ("ptb.discordapp.com/api/webhooks/1/x", "ptb.discordapp.com/api/v10/webhooks/1/x?wait=true"),
        ("discord.com/api/v9/webhooks/1/x?wait=false", "discord.com/api/v9/webhooks/1/x?wait=false"),
        ("chat.example/api/webhooks/1/x", "chat.example/api/webhooks/1/x?wait=true"),
    ],
)
def test_discord_is_asked_in_a_version_that_gives_waits_in_seconds(given: str, used: str) -> None:
    assert alert_senders.discord_url(f"https://{given}") == f"https://{used}"


def test_a_card_of_many_lines_stays_within_the_limit_of_teams() -> None:
    assert len(alert_senders.FORMATS["teams"]({**DOWN, "remedy": "\x01\n" * 5000})) < 28_000


def test_bytes_that_are_no_utf8_are_replaced() -> None:
    assert json.loads(posted("json", desc="caf\udce9")[2])["desc"] == "caf\ufffd"


@contextmanager
def busy_once(retry_after: str):
    """Yield the address of a chat that refuses its first request, and the login and body of each request."""
    requests = []

    class Chat(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            requests.append((self.headers["Authorization"], self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response_only(429 if len(requests) == 1 else 200)
            self.send_header("Date", "Wed, 21 Oct 2015 07:28:00 GMT")
            self.send_header("Retry-After", retry_after)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Chat) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}", requests
        finally:
            server.shutdown()


@pytest.mark.parametrize(
    ("header", "wait_s"),
    [("60", 60), ("2.5", 2.5), ("Wed, 21 Oct 2015 07:28:07 GMT", 7), ("1 Oct 99999 07:28 GMT", 5), ("nan", 5), ("", 5)],
)
def test_a_busy_chat_says_how_long_to_wait(header: str, wait_s: float) -> None:
    waits = []
    with busy_once(header) as (address, requests):
        alert_senders.post({**DOWN, "recipient": f"http://{address}/"}, {alert_senders.TIMEOUT: "120000"}, waits.append)
    assert (waits, len(requests)) == ([wait_s], 2)


def test_a_wait_beyond_the_timeout_is_a_failure_that_names_it() -> None:
    waits = []
    with busy_once("60") as (address, requests), pytest.raises(OSError, match="asks to wait 60 s"):
        alert_senders.post({**DOWN, "recipient": f"http://{address}/"}, {}, waits.append)
    assert len(requests) == len(waits) == 1 and waits[0] < alert_senders.USUAL_TIMEOUT_MS / 1000


def test_the_wait_after_the_last_attempt_holds_back_the_next_alert() -> None:
    waits = []
    with busy_once("7") as (address, _), pytest.raises(OSError, match="429"):
        alert_senders.post(
            {**DOWN, "recipient": f"http://{address}/"}, {"retries": "0", alert_senders.TIMEOUT: "120000"}, waits.append
        )
    assert waits == [7]


def test_a_login_in_the_url_becomes_a_header() -> None:
    with busy_once("0") as (address, requests):
        alert_senders.post({**DOWN, "recipient": f"http://me:p%40ss@{address}/"}, {}, lambda _: None)
    assert requests[1][0] == "Basic bWU6cEBzcw==" and b"p%40ss" not in requests[1][1]


def test_a_mail_has_the_remedy() -> None:
    assert "\ncrm why shop\nCluster web" in alert_senders.message(DOWN, "a@localhost", ["b@localhost"]).get_content()


def test_a_fencing_is_told_in_plain_words() -> None:
    told = {"kind": "fencing", "desc": "Operation off of n2 by n1 for crm@n1: OK"}
    assert alert_senders.subject(told) == "n1 has fenced n2 (off)"


def test_the_command_knows_the_formats_of_the_agent() -> None:
    assert tuple(alert_senders.FORMATS) == alerts.FORMATS


@pytest.fixture
def cib(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A file in place of a cluster, so nothing is sent."""
    (path := tmp_path / "cib.xml").write_text(EMPTY.format(""))
    monkeypatch.setenv("CIB_file", str(path))
    return path


@pytest.mark.parametrize(
    ("recipient", "name"),
    [
        ("https://hooks.slack.com/services/T/B/X", "slack"),
        ("https://discord.com/api/webhooks/1/x", "discord"),
        ("https://example.logic.azure.com:443/workflows/1?sp=%2F&sig=x", "teams"),
        ("https://ntfy.example.org/topic", "ntfy"),
        (f"https://chat.example.org/hooks/{'a' * 26}", "mattermost"),
        ("ops@example.org", "mail"),
    ],
)
def test_an_address_is_enough(cib: Path, capsys: pytest.CaptureFixture[str], recipient: str, name: str) -> None:
    for word in ("configured", "unchanged"):
        assert start(["alert", "add", recipient]) == 0
        assert f"alert {name} is {word}" in capsys.readouterr().out
    (call,) = Configuration(etree.parse(cib).getroot()).calls(0)
    assert (call.recipient, call.kinds) == (recipient, {Kind.HEALTH})


@pytest.mark.parametrize(
    "line", ["ops", "http://[", "http://localhost/x", "http://localhost/x --format irc", "a@b smpt=x", "a@b --name 1/2"]
)
def test_bad_input_changes_nothing(cib: Path, line: str) -> None:
    assert start(["alert", "add", *line.split()]) != 0
    assert cib.read_text() == EMPTY.format("")


@pytest.mark.parametrize(
    ("path", "inside", "health"),
    [("webhook", "", True), ("mail", "<select><select_nodes/></select>", False), ("/bin/theirs", "", False)],
)
def test_existing_alerts_keep_their_messages(path: str, inside: str, health: bool) -> None:
    text = EMPTY.format(f'<alerts><alert id="a" path="{path}">{inside}</alert></alerts>')
    (call,) = Configuration(etree.fromstring(text)).calls(0)
    assert call.wants(Kind.NODE) and call.wants(Kind.HEALTH) is health
