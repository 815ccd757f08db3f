"""Secrets are planted in a real cluster, and searched for in its outputs. Logins end with their accounts.

The accounts and the rules of PAM exist only in the mount namespace of a lab's node.
"""

import bz2
import html
import re
import tarfile
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener

import pytest
from conftest import LabCluster, make_labs

from agents.common.ipc.errors import ApiError
from crm.shell.lab import cluster

pytestmark = [pytest.mark.integration, pytest.mark.needs("root", "namespaces")]

KINDS = ("named", "marked", "declared", "url", "conninfo", "fence", "alert", "recipient", "changed")
PLANTED = re.compile(rf".{{0,60}}planted-(?:{'|'.join(KINDS)})")
AGENT = """#!/bin/sh
case $1 in
meta-data) echo '<resource-agent name="Talks"><parameters><parameter name="pin" private="1"/><parameter name="bindpw"/>
<parameter name="licence"/><parameter name="url"/><parameter name="options"/></parameters><actions>
<action name="start"/><action name="stop"/><action name="monitor"/></actions></resource-agent>' ;;
start) said="refused $OCF_RESKEY_pin $OCF_RESKEY_bindpw $OCF_RESKEY_licence $OCF_RESKEY_url ${OCF_RESKEY_options##*=}"
    echo "ERROR: $said" >&2; echo "ocf-exit-reason:$said" >&2; exit 1 ;;
monitor) exit 7 ;;
esac
"""
SITE = """
property stonith-enabled=false
# ask first
primitive app ocf:site:Talks params pin=planted-marked bindpw=planted-named licence="lrm://" \\
    url="pg://app:planted-url@db/shop" options="host=db password=planted-conninfo"
primitive power stonith:fence_vigil_lab params ip=127.0.0.1 password=planted-fence pcmk_host_list=n2 meta target-role=Stopped
alert chat "/bin/false" attributes token=planted-alert to "http://bot:planted-recipient@127.0.0.1/room"
"""
COMMANDS = (
    *("crm status", "crm status --json", "crm_mon -1 -A -o -f", "crm_mon --output-as=xml", "crm why app"),
    *("crm configure show", "crm configure verify", "crm resource param app show", "crm cib diff", "crm cib history"),
    *("crm events --all --limit 1000", "crm cluster health", "crm fencing check", "crm rehearse"),
    *("crm_resource --force-start --force -r app", "cibadmin -Q -o status", "crm cib rollback --preview 1"),
    *(f"crm {each} --json" for each in ("verify", "configure verify", "why app", "why power", "fencing check")),
    *("crm cluster health --json", "crm cluster quorum --json"),
)
PAGES = (
    *("/", "/configuration", "/resource/app", "/resource/app/parameters", "/resource/power", "/node/n1", "/history"),
    *("/review?delete=app", "/what-if"),
)
PASSWORD = "right horse"
HASH = "$6$vigil$AEuf5xbZWo32VFpKzfVFEO1dC6g2lapcxYphP5/iJo1isMP9lXbGS8DaGSaWNQLW1b3d6p3SmO.Dtngs11m2d1"
ACCOUNTS = {
    "passwd": "root:x:0:0::/:/bin/sh\ncarol:x:4242:4242::/:/bin/sh\n",
    "group": "root:x:0:\nhaclient:x:4300:carol\n",
    "shadow": f"carol:{HASH}:19000:0:99999:7:::\n",
    "pam.d/vigil": "auth required pam_unix.so nullok nodelay\naccount required pam_succeed_if.so rhost = 127.0.0.1\n",
}


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LabCluster]:
    agents = tmp_path_factory.mktemp("agents")
    (agents / "site").mkdir()
    (agents / "site" / "Talks").write_text(AGENT)
    (agents / "site" / "Talks").chmod(0o755)
    with make_labs() as make:
        yield make(consoles=True, agents=[agents])


def run(lab: LabCluster, command: str, text: str = "") -> str:
    return str(
        cluster.run(lab.lab, "n1", ["sh", "-c", f"{command} 2>&1"], input=text, text=True, capture_output=True).stdout
    )


class Browser:
    """A visitor of the console who is logged in as root."""

    def __init__(self, lab: LabCluster) -> None:
        lab.wait(lab.lab.console_socket("n1").exists, "the console does not listen")
        self._url = lab.lab.console_url("n1")
        self._opener = build_opener(ProxyHandler({}), HTTPCookieProcessor())
        with cluster.api(lab.lab, "n1") as client:
            self.open("/login", token=client.call("console.link")["token"])

    def open(self, path: str, **form: str) -> str:
        with self._opener.open(self._url + path, urlencode(form).encode() or None) as answer:
            return str(answer.read().decode())

    def send(self, page: str, path: str, old: str = "", new: str = "") -> str:
        """Submit the form of a page, after an edit of its text."""
        fields = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page))
        (text,) = re.findall(r"<textarea[^>]*>(.*)</textarea>", page, re.DOTALL)
        return self.open(path, **fields, text=html.unescape(text).replace(old, new))


def test_no_output_has_a_planted_secret(lab: LabCluster) -> None:
    said = {"declare": run(lab, "cibsecret -C set app licence -", "planted-declared\n")}
    said["apply"] = run(lab, "crm --force --wait configure apply -f -", SITE)
    said["set"] = run(lab, "crm --force --wait configure set app.pin planted-changed")
    said["plan"] = run(lab, "crm --force configure apply --plan --json -f -", SITE)
    said |= {command: run(lab, command) for command in COMMANDS}
    browser = Browser(lab)
    said |= {path: browser.open(path) for path in PAGES}
    said["mistake"] = browser.send(said["/configuration"], "/review", "params", "params pin=planted-marked wrong")
    for node in lab.lab.nodes:
        said[f"log of {node}"] = lab.lab.log(node).read_text()
        with cluster.api(lab.lab, node) as client:
            said[f"metrics of {node}"] = str(client.call("metrics"))
    lab.crm("n1", "report", str(lab.lab.folder / "report"))
    with tarfile.open(lab.lab.folder / "report.tar.bz2") as archive:
        for member in archive:
            if file := archive.extractfile(member):
                said[member.name] = (bz2.decompress if member.name.endswith(".bz2") else bytes)(file.read()).decode()

    assert {name: found[0] for name, text in said.items() if (found := PLANTED.search(text))} == {}
    # The search means something only if the values were in use, and the outputs are about them.
    assert run(lab, "cibsecret get app licence") == "planted-declared\n"
    assert "refused *** *** *** pg://app:***@db/shop ***" in said["cibadmin -Q -o status"]
    assert all("pg://app:******@db/shop" in said[name] for name in ("apply", "/configuration", "report/cib.xml"))
    assert '"result": "would be changed"' in said["plan"]
    assert [said[each] for each in COMMANDS if "--json" in each and not said[each].endswith("}\n")] == []
    assert any("decisions/" in name and "bindpw" in text for name, text in said.items())


def test_commit_applies_only_a_plan_that_was_shown(lab: LabCluster) -> None:
    lab.configure("property stonith-enabled=false\n# ask first\nprimitive mail ocf:vigil:Dummy meta priority=11")
    browser = Browser(lab)
    page = browser.send(browser.open("/configuration"), "/review", "priority=11", "priority=12")
    page = browser.send(page, "/apply", "priority=12", "priority=13")
    assert "You have changed the text" in page
    lab.crm("n1", "resource", "meta", "mail", "set", "priority", "14")
    page = browser.send(page, "/apply")
    assert "In the cluster now" in page and "priority=14" in run(lab, "crm configure show mail")
    browser.send(browser.send(page, "/review"), "/apply")
    lab.wait(lambda: "priority=13" in run(lab, "crm configure show mail"), "nothing was committed")
    assert "# ask first" in run(lab, "crm configure show mail")


@pytest.fixture
def etc(lab: LabCluster, tmp_path: Path) -> Iterator[Path]:
    """Yield a folder with the accounts of n1."""
    (tmp_path / "pam.d").mkdir()
    for name, text in ACCOUNTS.items():
        (tmp_path / name).write_text(text)
    names = "passwd group shadow pam.d"
    assert run(lab, f"for name in {names}; do mount --bind {tmp_path}/$name /etc/$name; done") == ""
    yield tmp_path
    run(lab, f"cd /etc && umount {names}")


def log_in(lab: LabCluster, **proof: str) -> str:
    with cluster.api(lab.lab, "n1") as client:
        return str(client.call("console.open", **{"address": "127.0.0.1", **proof})["session"])


def link_from(lab: LabCluster, **login: str) -> str:
    with cluster.api(lab.lab, "n1") as client:
        client.call("login", **login)
        return str(client.call("console.link")["token"])


def test_pam_is_asked_as_for_a_login_over_the_network(lab: LabCluster, etc: Path) -> None:
    assert log_in(lab, user="carol", password=PASSWORD)
    with pytest.raises(ApiError, match="wrong name or password"):
        log_in(lab, user="carol", password=PASSWORD, address="127.0.0.2")
    (etc / "shadow").write_text(ACCOUNTS["shadow"].replace(HASH, ""))
    with pytest.raises(ApiError, match="wrong name or password"):
        log_in(lab, user="carol", password="anything")


@pytest.mark.parametrize(
    ("file", "old", "new"),
    [("shadow", ":$6", ":!$6"), ("shadow", "7:::", "7::1:"), ("passwd", "carol", "dave"), ("group", "carol", "")],
    ids=["locked", "expired", "deleted", "not in the group"],
)
def test_sessions_and_links_end_with_the_account(lab: LabCluster, etc: Path, file: str, old: str, new: str) -> None:
    session = log_in(lab, user="carol", password=PASSWORD)
    link = link_from(lab, session=session)
    (etc / file).write_text(ACCOUNTS[file].replace(old, new))
    with pytest.raises(ApiError, match="the account carol"):
        link_from(lab, session=session)
    with pytest.raises(ApiError, match="the account carol"):
        log_in(lab, token=link)


def test_an_open_connection_ends_with_the_account(lab: LabCluster, etc: Path) -> None:
    with cluster.api(lab.lab, "n1") as client:
        client.call("login", session=log_in(lab, user="carol", password=PASSWORD))
        (etc / "group").write_text("")
        with pytest.raises(ApiError, match="logged out"):
            list(client.subscribe("cib.changes"))


def test_a_link_does_not_outlive_its_certificate(lab: LabCluster, tmp_path: Path) -> None:
    lab.crm("n1", "cluster", "certificate", "deploy", "--output", str(tmp_path / "deploy.pem"))
    saved = run(lab, "cibadmin -Q -o crm_config")
    (number,) = re.findall(r'name="certificate-(\w+)"', saved)
    session = log_in(lab, token=link_from(lab, user="deploy", certificate=number))
    lab.crm("n1", "cluster", "certificate", "--revoke", "deploy")
    assert run(lab, "cibadmin --replace -o crm_config --xml-pipe", saved) == ""
    with pytest.raises(ApiError, match="not valid any more"):
        link_from(lab, session=session)
