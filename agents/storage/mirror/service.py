"""Knows the application that uses the files: whether it runs here behind the cluster's back, and how to reload it."""

import os
import shlex
import threading
from typing import Final
from xml.etree import ElementTree

from agents.common.foreign_text import unescape_path
from agents.keeper.clock import Clock
from agents.sdk import AgentFailure
from agents.sdk.agent import cluster_tool
from agents.storage.mirror.agent import Folders
from agents.storage.mirror.scope import is_within

CALM_S: Final = 1.0
"""A reload waits for such a pause, because a key and its certificate change together."""
LIMIT_S: Final = 120.0
TRUST_S: Final = 2.0
"""Time for which the cluster's answer counts."""


class Service:
    """`failure`: why the last reload has failed."""

    def __init__(self, given: Folders, clock: Clock) -> None:
        self._clock = clock
        self._given, self.failure = given, ""
        self._triggers = list(map(unescape_path, shlex.split(given.reload_on)))
        self._due: float | None = None
        self._reloading: threading.Thread | None = None
        self._asked, self._unmanaged = -TRUST_S, False

    @property
    def has_reload_due(self) -> bool:
        return self._due is not None

    def user(self, edited: bool) -> str:
        """Return why the files of this spare have to be left alone; "" if they need not."""
        if running := self._running():
            return f"{running[0]} runs there"
        if edited and self._given.service and self._is_unmanaged():
            return f"they were edited, and {self._given.service} is not managed"
        return ""

    def changed(self, name: str) -> None:
        if any(is_within(name, each) for each in self._triggers):
            self._due = self._clock.steady_s() + CALM_S

    def tend(self, *, promoted: bool) -> None:
        """Begin a reload that is due."""
        if not promoted:
            self._due, self.failure = None, ""
        elif self._due and self._clock.steady_s() > self._due and not (self._reloading and self._reloading.is_alive()):
            self._due, self._reloading = None, threading.Thread(target=self._reload, daemon=True)
            self._reloading.start()

    def _running(self) -> list[str]:
        """Return the active units. systemd keeps a link for each (`agents.runner.exit_watch`)."""
        return [unit for unit in self._given.units.split() if os.path.lexists(f"/run/systemd/units/invocation:{unit}")]

    def _reload(self) -> None:
        given = self._given
        try:
            if given.reload_with:
                given.run("sh", "-c", given.reload_with, timeout_s=LIMIT_S)
            elif units := [unit for unit in self._running() if unit.endswith(".service")]:
                able = [
                    unit for unit in units if "yes" in given.run("systemctl", "show", "-p", "CanReload", "--", unit)
                ]
                given.run("systemctl", "try-reload-or-restart", "--", *(able or units), timeout_s=LIMIT_S)
            self.failure = ""
        except AgentFailure as error:
            self.failure = str(error)

    def _is_unmanaged(self) -> bool:
        if self._clock.steady_s() - self._asked > TRUST_S:
            try:
                text = self._given.run(cluster_tool("crm_mon"), "--inactive", "--output-as=xml", timeout_s=LIMIT_S)
                own = (each for each in ElementTree.fromstring(text).iter() if each.get("id") == self._given.service)
            except (AgentFailure, ElementTree.ParseError) as error:
                raise OSError(f"the cluster does not answer: {error}") from None
            self._unmanaged = any(each.get("managed") == "false" for top in own for each in top.iter("resource"))
            self._asked = self._clock.steady_s()
        return self._unmanaged
