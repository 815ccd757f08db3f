"""Types the page on deploying, with a good and a broken release."""

import re
from pathlib import Path

import pytest
from conftest import make_labs
from test_folders import Shop

pytestmark = [
    pytest.mark.integration,
    pytest.mark.extended,
    pytest.mark.needs("root", "namespaces", "systemd", "rsync", "curl"),
]
PAGE = (Path(__file__).parents[3] / "docs/guide/deploy.md").read_text(encoding="utf-8")
RELEASE, TRY, UNDO, END_TRY, ELSEWHERE, BACK, HALT, BACK_MIRRORED = re.findall(r"(?ms)^```sh\n(.*?)^```", PAGE)
UNIT = """[Service]
ExecStartPre=/usr/bin/test -f /srv/shop/current/index.html
ExecStart=/usr/bin/python3 -m http.server 8080
WorkingDirectory=/srv/shop/current
"""
UNPACK = """mkdir -p /srv/shop/releases; cd /srv/shop/releases; mkdir 1 2 broken
echo 1 > 1/index.html; echo 2 > 2/index.html; ln -s releases/1 ../current"""


class Deployed(Shop):
    def type(self, node, block, release="2", code=0):
        return self.sh(node, "set -e; export no_proxy='*'\n" + block.replace("releases/2", f"releases/{release}"), code)

    def serves(self):
        """Return the node of the service, and the release that a client gets."""
        ask = f"curl -fs --retry 20 --retry-delay 1 --retry-connrefused http://{self.ip(150)}:8080/"
        return self.place("shop.service"), self.type("n1", ask)


@pytest.fixture
def shop():
    with make_labs() as make:
        made = make("deploy", systemd=True, kind=Deployed)
        made.configure("property stonith-enabled=false")
        made.install("shop.service", UNIT)
        for node in ("n1", "n2"):
            made.sh(node, UNPACK)
        made.sh("n2", "systemctl start shop")
        made.until("n2", "curl -f --noproxy '*' http://localhost:8080/")
        made.sh("n2", f"crm protect shop --ip {made.ip(150)} --check http://localhost:8080/")
        yield made


def test_without_a_mirror_the_other_node_serves_the_old_release(shop):
    shop.type("n2", RELEASE)
    assert shop.serves() == ("n2", "2")

    assert "the start of shop.service failed on n2" in shop.type("n2", RELEASE, "broken", 1)
    assert shop.serves() == ("n1", "1")
    shop.type("n2", BACK + ELSEWHERE)
    assert shop.serves() == ("n2", "1")


def test_with_a_mirror_a_release_reaches_all_nodes(shop):
    shop.sh("n1", "rm -r /srv/shop")
    shop.sh("n2", "crm protect shop --folder /srv/shop --accept fencing-disabled")
    assert shop.roles() == ("n2", "n1")
    shop.type("n2", TRY, "broken", 1)
    shop.type("n2", UNDO + END_TRY)
    assert shop.serves() == ("n2", "1")
    shop.type("n2", TRY)
    pid = shop.shows("n2", "shop", "MainPID")
    shop.type("n2", END_TRY)
    assert shop.shows("n2", "shop", "MainPID") == pid
    shop.type("n2", ELSEWHERE)
    assert shop.serves() == ("n1", "2") and shop.roles() == ("n1", "n2")
    shop.type("n1", RELEASE, "1")
    assert shop.serves() == ("n1", "1")

    assert "shop is down: the start of shop.service failed" in shop.type("n1", RELEASE, "broken", 1)
    (primary,) = re.findall(r"(n\d) \(Promoted\)", shop.type("n1", HALT))
    shop.type(primary, BACK_MIRRORED)
    assert shop.serves()[1] == "1"
