"""Implements the alert agents that need more than a shell: mail and webhook.

Theory of operation. The module runs as a program with only the standard library (`python3 -I alert.py mail|webhook`,
called by `agents/alerts/mail` and `webhook`), once for each alert and recipient. All input is in the environment:
`CRM_alert_*` describes the event, and the alert's parameters have their own names. Each network step has a time limit
far below the cluster's own (30 s), so that a dead server is reported as such. The exit code is 0 if the server has
accepted the alert, 1 with a line on standard error if not, and 2 for a wrong configuration.
"""

import base64
import http.client
import json
import os
import re
import smtplib
import socket
import ssl
import sys
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable, Mapping
from email.message import EmailMessage
from email.utils import formatdate, make_msgid, mktime_tz, parsedate_tz
from pathlib import Path
from typing import Final

if not __package__:  # An isolated Python need not have Vigil on its path.
    sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from agents.common import secret_input

STEP_LIMIT_S: Final = 8.0
"""Time limit in seconds for the connection, and for each answer."""
TIMEOUT: Final = "VIGIL_ALERT_TIMEOUT_MS"
"""Environment variable with the time after which the cluster ends the agent."""
USUAL_TIMEOUT_MS: Final = 30_000
LAST_ATTEMPT_S: Final = 1.0
"""Time that must be left after a wait which the server has asked for."""
ENDING_S: Final = 2.0
"""Further time that must be left to report a failure. The cluster's clock also counts the start of Python."""
RATE_LIMIT_S: Final = 5.0
"""Wait after a 429 that names no time."""
MAX_RETRIES: Final = 10
TEMPORARY: Final = frozenset((408, 429))
"""HTTP status codes from 400 to 499 after which another attempt can succeed: timeout, too many requests."""
LOOPBACK: Final = frozenset(("localhost", "127.0.0.1", "::1"))
MAX_CHAT_BYTES: Final = 1900
"""Discord takes 2000 characters, and ntfy 4096 bytes."""
MAX_CARD_BLOCKS: Final = 50
"""Teams takes 28 kB, and each block of a card adds about 75 bytes to its text."""
_BREAK: Final = "\N{ZERO WIDTH SPACE}"
_EVERYBODY: Final = re.compile(
    r"(?:<(?=!)|(?<![a-z0-9])@)(?=!?(?:all|channel|everyone|group|here|room|subteam)(?![a-z0-9]))"
    r"|<(?=users/all>)|&(?=#\w+;|commat;)",
    re.IGNORECASE,
)
"""The first character of a mention that calls many people, or of an entity with which Markdown can spell one."""
PREFIX: Final = "CRM_alert_"
_NUMBERS: Final = frozenset(
    ("rc", "target_rc", "status", "interval", "exec_time", "node_sequence", "timestamp_epoch", "timestamp_usec")
)


class Wrong(Exception):
    """Raised when a parameter is missing or invalid. The text says which one, and what was expected."""


def subject(alert: Mapping[str, str]) -> str:
    """Return one line that describes the event."""
    node, desc = alert.get("node", ""), alert.get("desc", "")
    match alert.get("kind"):
        case "node":
            return f"node {node} is now {desc}"
        case "fencing":
            return _fencing(alert)
        case "health":
            return desc
        case "resource":
            text = f"{alert.get('task')} of {alert.get('rsc')} on {node}: {desc}"
            expected = alert.get("target_rc")
            return text if alert.get("rc") == expected else f"{text} (exit code {alert.get('rc')}, expected {expected})"
        case "attribute":
            return f"{alert.get('attribute_name')} of {node} is now {alert.get('attribute_value')!r}"
        case kind:
            return f"{kind}: {desc}"


def _remedy(alert: Mapping[str, str]) -> list[str]:
    """Return the lines of the remedy. A combined message lists its parts there, which its subject may have already."""
    is_combined, said = alert.get("code") == "several", alert.get("desc", "")
    return [line for line in alert.get("remedy", "").splitlines() if not (is_combined and line in said)]


def _fencing(alert: Mapping[str, str]) -> str:
    """Return the result of a fencing in plain words. `desc` has the form that Pacemaker's agents expect."""
    found = re.fullmatch(
        r"Operation (\S+) of (\S+) by (\S+) for \S+: (OK|failed)(.*)", alert.get("desc", ""), re.DOTALL
    )
    if found is None:
        return alert.get("desc", "")
    action, target, by, result, reason = found.groups()
    verb = "unfence" if action == "on" else "fence"
    return (
        f"{by} has {verb}d {target} ({action})"
        if result == "OK"
        else f"{by} could not {verb} {target} ({action}){reason}"
    )


def details(alert: Mapping[str, str]) -> list[str]:
    """Return the lines after the subject of a message about the health: the remedy, the cluster and the time."""
    if alert.get("kind") != "health":
        return []
    when = time.strftime("%Y-%m-%d %H:%M:%S %Z", time.localtime(float(alert.get("timestamp_epoch") or time.time())))
    return [*_remedy(alert), f"Cluster {alert.get('cluster', '')}, {when}"]


def message(alert: Mapping[str, str], sender: str, recipients: list[str]) -> EmailMessage:
    mail = EmailMessage()
    mail["Subject"] = " ".join(f"[cluster] {subject(alert)}".split())
    mail["From"] = sender
    mail["To"] = ", ".join(recipients)
    mail["Date"] = formatdate(float(alert.get("timestamp_epoch") or time.time()), localtime=True)
    # No function here asks the DNS for our own name, because the DNS may be down.
    mail["Message-ID"] = make_msgid(domain=socket.gethostname())
    mail["Auto-Submitted"] = "auto-generated"
    variables = [f"{name}: {value}" for name, value in sorted(alert.items()) if value]
    lines = [subject(alert), "", *(details(alert) or variables)]
    if alert.get("cause"):
        lines += ["", f"Causes and consequences: crm events --cause {alert['cause']}"]
    mail.set_content("\n".join(lines) + "\n")
    return mail


def send_mail(alert: Mapping[str, str], parameters: Mapping[str, str]) -> None:
    recipients = [address.strip() for address in alert.get("recipient", "").split(",") if address.strip()]
    if not recipients:
        raise Wrong("no recipient; expected the address that the mail is for")
    security = parameters.get("security", "none")
    if security not in ("none", "starttls", "tls"):
        raise Wrong(f"security is {security!r}; expected none, starttls or tls")
    host, port = _endpoint(parameters.get("smtp", "localhost"), {"tls": 465, "starttls": 587}.get(security, 25))
    if parameters.get("user") and security == "none" and host not in LOOPBACK:
        raise Wrong(
            "user is given, and security is none: the password would be sent in the clear; expected starttls or tls"
        )
    me = socket.gethostname()
    sender = parameters.get("from") or f"vigil@{me}"
    mail = message(alert, sender, recipients)
    context = _trust(parameters) if security != "none" else None
    password = _secret(parameters, "password_file") if parameters.get("user") else ""
    if security == "tls":
        server: smtplib.SMTP = smtplib.SMTP_SSL(host, port, me, timeout=STEP_LIMIT_S, context=context)
    else:
        server = smtplib.SMTP(host, port, me, timeout=STEP_LIMIT_S)
    with server:
        if security == "starttls":
            server.starttls(context=context)
        if parameters.get("user"):
            server.login(parameters["user"], password)
        refused = server.send_message(mail, sender, recipients)
    if refused:
        raise OSError(f"{', '.join(refused)} refused by {host}")


def _request(alert: Mapping[str, str], parameters: Mapping[str, str]) -> urllib.request.Request:
    url = alert.get("recipient", "")
    if not url.startswith(("http://", "https://")):
        raise Wrong("the recipient is no URL; expected one with http or https")
    headers = {"Content-Type": "application/json", "User-Agent": "vigil-alert"}
    login, at, _ = urllib.parse.urlsplit(url).netloc.rpartition("@")
    if at:  # urllib would take the login for a part of the host's name.
        url = url.replace(f"{login}@", "", 1)
        pair = urllib.parse.unquote_to_bytes(login if ":" in login else f"{login}:")
        headers["Authorization"] = f"Basic {base64.b64encode(pair).decode()}"
    form = parameters.get("format", "json")
    if form not in FORMATS:
        raise Wrong(f"format is {form!r}; expected one of {', '.join(FORMATS)}")
    if form == "ntfy":
        tag, priority = {"problem": ("warning", "high"), "resolved": ("white_check_mark", "default")}.get(
            alert.get("state", ""), ("information_source", "default")
        )
        headers |= {"Content-Type": "text/plain; charset=utf-8", "Tags": tag, "Priority": priority}
    elif form == "discord":
        url = discord_url(url)
    if parameters.get("token_file"):
        headers["Authorization"] = f"Bearer {_secret(parameters, 'token_file')}"
    return urllib.request.Request(url, FORMATS[form]({**alert, "recipient": url}), headers, method="POST")


def discord_url(url: str) -> str:
    """Return the URL at which Discord confirms a message only when it is saved, and gives `Retry-After` in seconds.

    The URL that people copy has no version, and gets milliseconds (discord-api-docs, issue 2360).
    """
    url = re.sub(r"^(https://(\w+\.)?discord(app)?\.com/api)/webhooks/", r"\1/v10/webhooks/", url)
    return url if "wait=" in url else f"{url}{'&' if '?' in url else '?'}wait=true"


def post(
    alert: Mapping[str, str], parameters: Mapping[str, str], sleep: Callable[[float], object] = time.sleep
) -> None:
    until_s = time.monotonic() + int(parameters.get(TIMEOUT, USUAL_TIMEOUT_MS)) / 1000 - LAST_ATTEMPT_S
    request, retries = _request(alert, parameters), parameters.get("retries", "2")
    if not retries.isdecimal() or int(retries) > MAX_RETRIES:
        raise Wrong(f"retries is {retries!r}; expected a number, 0 to {MAX_RETRIES}")
    tries = 1 + int(retries)
    opener = urllib.request.build_opener(_NoRedirect(), urllib.request.HTTPSHandler(context=_trust(parameters)))
    for attempt in range(tries):
        asked_s = 0.0
        try:
            with opener.open(request, timeout=STEP_LIMIT_S):
                return
        except urllib.error.HTTPError as error:
            # The server has refused the request. Sending it again does not help.
            final = 300 <= error.code < 500 and error.code not in TEMPORARY
            text = f"{urllib.parse.urlsplit(request.full_url).hostname} answered {error.code} {error.reason}"
            asked_s = _retry_after_s(error.headers.get("Retry-After", ""), error.headers.get("Date", ""))
            error.close()
            if final:
                raise OSError(text) from None
            left_s = max(0, until_s - time.monotonic())
            if asked_s > left_s:
                text += f", and asks to wait {asked_s:.0f} s; the alert's timeout is too short"
            if asked_s > left_s or attempt + 1 == tries:
                # The recipient's next alert starts when this one ends, and would be refused, too.
                sleep(max(0, min(asked_s, left_s - ENDING_S)))
                raise OSError(text) from None
            if error.code == http.HTTPStatus.TOO_MANY_REQUESTS and not asked_s:
                asked_s = min(RATE_LIMIT_S, left_s / 2)
        except http.client.InvalidURL:  # The text of this exception contains the URL, which may be a secret.
            raise Wrong("the recipient is no URL that can be used; expected http(s)://HOST[:PORT]/PATH") from None
        except OSError, http.client.HTTPException:
            if attempt + 1 == tries:
                raise
        sleep(max(asked_s, 0.5 * 2**attempt))


def _retry_after_s(value: str, server_date: str) -> float:
    """Return the wait in a `Retry-After`: seconds or a date (RFC 9110, 10.2.3). Return 0 for anything else."""
    if re.fullmatch(r"[0-9]+(\.[0-9]+)?", value.strip()):
        return float(value)
    try:
        then, now = parsedate_tz(value), parsedate_tz(server_date)
        return max(0, mktime_tz(then) - (mktime_tz(now) if now else time.time())) if then else 0
    except ValueError, OverflowError:
        return 0


class _NoRedirect(urllib.request.HTTPRedirectHandler):
    """Refuses redirects. Following one would turn POST into GET, and send the token to another server."""

    def redirect_request(self, *args: object, **kwargs: object) -> None:
        return None


def body(alert: Mapping[str, str]) -> bytes:
    """Return the JSON text for the webhook.

    It has all variables, without `CRM_alert_` in their names. In addition, `text` is a sentence that describes the
    event. Chats show that field, too, so it calls no channel.
    """
    text = " ".join((subject(alert), *_remedy(alert)))
    values: dict[str, str | int] = {"text": _calling_nobody(text)}
    for name, value in sorted(alert.items()):
        values[name] = int(value) if name in _NUMBERS and value.lstrip("-").isdigit() else value
    return json.dumps(values, ensure_ascii=False).encode(errors="replace")


def _calling_nobody(text: str) -> str:
    return _EVERYBODY.sub(rf"\g<0>{_BREAK}", text)


def _text(alert: Mapping[str, str]) -> str:
    return "\n".join((subject(alert), *details(alert)))


def _cut(text: str) -> str:
    data = text.encode(errors="replace")
    return data[:MAX_CHAT_BYTES].decode(errors="ignore") + ("…" if len(data) > MAX_CHAT_BYTES else "")


def _without_markdown(text: str) -> str:
    return re.sub(r"[\\`*_~|\[\]<>#]|&(?=\w+;)", r"\\\g<0>", text)


def _slack(alert: Mapping[str, str]) -> bytes:
    """Source: Slack, "Formatting text for app surfaces". Only these three characters may be escaped."""
    text = _cut(_text(alert)).replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")
    # Other chats take this format, too, and read a plain @all as a mention.
    return json.dumps({"text": _calling_nobody(text), "mrkdwn": False}).encode()


def _mattermost(alert: Mapping[str, str]) -> bytes:
    """Source: Mattermost, "Slack compatibility". It always reads Markdown and mentions."""
    # Its parser trims a leading `_`. A name such as getty@tty1 stays as it is, because people copy it.
    text = re.sub(r"(?<![A-Za-z0-9])@", f"@{_BREAK}", _without_markdown(_text(alert)))
    return json.dumps({"text": _cut(text)}).encode()


def _discord(alert: Mapping[str, str]) -> bytes:
    """Source: Discord, "Execute Webhook"."""
    return json.dumps({"content": _cut(_without_markdown(_text(alert))), "allowed_mentions": {"parse": []}}).encode()


def _teams(alert: Mapping[str, str]) -> bytes:
    """Source: Microsoft, "Create and send messages". Workflows take only Adaptive Cards. A TextRun has no Markdown."""
    lines = _cut(_text(alert)).splitlines()
    if len(lines) > MAX_CARD_BLOCKS:
        lines[MAX_CARD_BLOCKS - 1 :] = [" ".join(lines[MAX_CARD_BLOCKS - 1 :])]
    blocks = [{"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": line}]} for line in lines]
    card = {"type": "AdaptiveCard", "version": "1.2", "body": blocks}
    attachment = {"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": None, "content": card}
    return json.dumps({"type": "message", "attachments": [attachment]}).encode()


def _ntfy(alert: Mapping[str, str]) -> bytes:
    """Source: ntfy, "Publishing". The body is the message."""
    return _cut(_text(alert)).encode()


FORMATS: Final = {
    "slack": _slack,
    "mattermost": _mattermost,
    "discord": _discord,
    "teams": _teams,
    "ntfy": _ntfy,
    "json": body,
}


def _endpoint(text: str, port: int) -> tuple[str, int]:
    host, colon, number = text.rpartition(":")
    if not colon or number.endswith("]"):
        return text.strip("[]"), port
    if not number.isdigit():
        raise Wrong(f"smtp is {text!r}; expected HOST or HOST:PORT")
    return host.strip("[]"), int(number)


def _trust(parameters: Mapping[str, str]) -> ssl.SSLContext:
    """Return the SSL context for checking a server's certificate, with the system's authorities or those
    of `ca_file`.
    """
    path = parameters.get("ca_file") or None
    try:
        context = ssl.create_default_context(cafile=path)
    except OSError as error:
        raise Wrong(f"ca_file {path!r} cannot be used: {error.strerror or error}") from None
    # Python alone demands extensions that `openssl req -x509` leaves out of an authority. curl and browsers do not.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def _secret(parameters: Mapping[str, str], name: str) -> str:
    path = parameters.get(name, "")
    if not path:
        raise Wrong(f"{name} is missing; expected a file whose first line is the secret")
    try:
        # Sites have such files with stray blanks. If these counted, their alerts would end unnoticed.
        # A lone CR ends the line, too. http.client would refuse it with a message that has the whole token.
        return secret_input.read(path, first_line=True).partition("\r")[0].strip()
    except secret_input.SecretError as error:
        raise Wrong(f"{name}: {error}") from None


def main() -> int:
    agents = {"mail": send_mail, "webhook": post}
    name = sys.argv[1] if len(sys.argv) == 2 else ""
    # The output of a resource agent may have bytes that are no UTF-8.
    alert = {
        key.removeprefix(PREFIX): os.fsencode(value).decode(errors="replace")
        for key, value in os.environ.items()
        if key.startswith(PREFIX)
    }
    if name not in agents or "kind" not in alert:
        sys.stderr.write("this is an alert agent: the cluster runs it (crm configure alert ID mail to ADDRESS)\n")
        return 2
    try:
        agents[name](alert, os.environ)
    except (OSError, smtplib.SMTPException, http.client.HTTPException) as error:
        reason = getattr(error, "reason", None) or error
        sys.stderr.write(f"{name}: {type(error).__name__}: {reason}\n")
        return 1
    except (Wrong, ValueError) as wrong:  # A ValueError means that a header or URL is invalid.
        sys.stderr.write(f"{name}: {wrong}\n")
        return 2
    return 0


if __name__ == "__main__":
    sys.exit(main())
