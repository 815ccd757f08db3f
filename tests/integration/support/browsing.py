"""A lab whose consoles run as on a server, and a browser in front of it.

Each console serves HTTPS as a user without privileges. It is a process of its node, and dies with it. Only its network
is the host's, so that the browser reaches it: each node has its own loopback address, and so its own cookies. The
browser checks certificates. It has taken the manual's step to trust the cluster.

With VIGIL_SCREENSHOTS=FOLDER, `photograph` saves each page for a look by eye.
"""

import os
import pwd
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import needs
import pytest
from conftest import LabCluster, make_labs
from playwright.sync_api import Browser, Page, expect, sync_playwright

from crm import config
from crm.daemon.auth.sessions import Kind, Sessions
from crm.shell.lab import cluster, configuration
from crm.shell.lab.layout import Lab
from messaging.wire import keyring

NEEDS = pytest.mark.needs("root", "namespaces", "chromium", "certutil", "setpriv")
FLAGS = ["--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync"]
LIMIT_MS = 120_000
"""Time limit for a wait. Only a failing test reaches it."""
SERVICE_USER = "nobody"
"""The user in `api.gateway`. Only a machine with the package has vigil-gateway."""
PROXY = "127.0.68.100"
DESKTOP, PHONE = 1280, 360
HEIGHT = 720


def free_port(host: str) -> int:
    with socket.create_server((host, 0)) as trial:
        return int(trial.getsockname()[1])


def listens(host: str, port: int) -> bool:
    with socket.socket() as connection:
        return connection.connect_ex((host, port)) == 0


@dataclass
class Site:
    lab: LabCluster
    port: int
    browser: Browser = field(init=False)
    consoles: dict[str, subprocess.Popen[bytes]] = field(default_factory=dict)

    def host(self, node: str) -> str:
        return f"127.0.68.{self.lab.lab.number(node)}"

    def url(self, node: str = "n1") -> str:
        return f"https://{self.host(node)}:{self.port}"

    def log(self, node: str) -> Path:
        return self.lab.lab.node_folder(node) / "console.log"

    def start_console(self, node: str, *options: str) -> None:
        prefix, environment = cluster.enter(self.lab.lab, node)
        prefix = [word for word in prefix if word != "--net"]
        user = pwd.getpwnam(SERVICE_USER)
        command = [
            *("setpriv", f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--clear-groups", "--no-new-privs"),
            *(sys.executable, "-P", "-m", "crm.console.command", "--listen", f"{self.host(node)}:{self.port}"),
            *("--url", self.url(node), "--proxy", PROXY, *options),
        ]
        with self.log(node).open("ab") as log:
            process = subprocess.Popen([*prefix, *command], env=environment, stdout=log, stderr=log)
        self.consoles[node] = process
        self.lab.wait(lambda: process.poll() is not None or listens(self.host(node), self.port), "no console listens")
        assert process.poll() is None, self.log(node).read_text()

    def console_pid(self, node: str) -> int:
        found = subprocess.run(["pgrep", "-P", str(self.consoles[node].pid)], capture_output=True, check=True).stdout
        return int(found)

    def power_on(self, node: str) -> None:
        """Bring a node back after a power cut, with its console."""
        self.consoles[node].wait()
        self.lab.ask("power-on", node=node)
        self.lab.wait_formed()
        self.start_console(node)

    def token(self, user: str = "root") -> str:
        return Sessions().issue(keyring.load(self.lab.lab.keys), Kind.LINK, user, int(time.time()))

    @contextmanager
    def visit(self, user: str = "root", node: str = "n1", *, url: str = "", **options: Any) -> Iterator[Page]:
        """Log in with a link. At the end, check that no script has failed, and that the policy has blocked nothing."""
        problems: list[str] = []
        with self.browser.new_context(base_url=url or self.url(node), reduced_motion="reduce", **options) as context:
            context.set_default_timeout(LIMIT_MS)
            context.on("weberror", lambda found: problems.append(str(found.error)))
            context.on("console", lambda said: problems.append(said.text) if "Security Policy" in said.text else None)
            page = context.new_page()
            page.goto(f"/login#{self.token(user)}")
            expect(page.locator("#headline")).to_be_visible()
            yield page
        assert not problems


@contextmanager
def site(nodes: int = 3, consoles: int | None = None, **options: Any) -> Iterator[Site]:
    """Yield an empty cluster. `consoles`: how many nodes run one, by default all. `options` are for `make_labs`."""
    usual = configuration.node_configuration

    def with_service_user(lab: Lab, node: str) -> config.Config:
        return replace(usual(lab, node), api=config.Api(gateway=SERVICE_USER))

    expect.set_options(timeout=LIMIT_MS)
    with ExitStack() as afterwards, make_labs() as make, sync_playwright() as playwright:
        with pytest.MonkeyPatch.context() as patched:
            patched.setattr(configuration, "node_configuration", with_service_user)
            made = Site(make(nodes=nodes, **options), free_port("127.0.68.1"))
        afterwards.callback(lambda: [each.wait() for each in made.consoles.values()])
        for node in made.lab.lab.nodes[:consoles]:
            made.start_console(node)
        home = made.lab.lab.folder / "browser"
        _trust(home, made.lab.crm("n1", "console", "--authority").stdout)
        environment: dict[str, Any] = os.environ | {"HOME": str(home)}
        with playwright.chromium.launch(executable_path=needs.browser(), args=FLAGS, env=environment) as made.browser:
            yield made


def _trust(home: Path, certificate: str) -> None:
    folder = home / ".pki/nssdb"
    folder.mkdir(parents=True)
    certutil = ["certutil", "-d", f"sql:{folder}"]
    subprocess.run([*certutil, "-N", "--empty-password"], check=True)
    subprocess.run([*certutil, "-A", "-t", "C,,", "-n", "vigil", "-a"], input=certificate, text=True, check=True)


def accessible(page: Page) -> None:
    """Check with axe-core on a dark phone and a light desktop. The page must not be wider than the screen."""
    from axe_playwright_python.sync_playwright import Axe

    page.evaluate(Axe().axe_script)
    page.set_viewport_size({"width": DESKTOP // 2, "height": HEIGHT // 2})  # What 200% zoom leaves of the desktop.
    assert page.evaluate("document.documentElement.scrollWidth") <= DESKTOP // 2, f"{page.url} is too wide at 200%"
    found = []
    for width, scheme in ((PHONE, "dark"), (DESKTOP, "light")):
        _show(page, width, scheme)
        broken = page.evaluate("async () => (await axe.run({resultTypes: ['violations'], preload: false})).violations")
        found += [
            (scheme, rule["id"], each["html"], each["failureSummary"]) for rule in broken for each in rule["nodes"]
        ]
        assert page.evaluate("document.documentElement.scrollWidth") <= width, f"{page.url} is too wide"
    assert not found, f"{page.url}: {found}"


def photograph(page: Page, name: str) -> None:
    if folder := os.environ.get("VIGIL_SCREENSHOTS"):
        for width in (PHONE, DESKTOP):
            for scheme in ("dark", "light"):
                _show(page, width, scheme)
                page.screenshot(path=f"{folder}/{name}-{width}-{scheme}.png", full_page=True, caret="initial")


def _show(page: Page, width: int, scheme: Any) -> None:
    page.set_viewport_size({"width": width, "height": HEIGHT})
    page.emulate_media(color_scheme=scheme)
