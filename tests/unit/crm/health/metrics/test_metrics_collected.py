"""When the policy worker is asked to describe the cluster, and which description is served meanwhile."""

import asyncio
from types import SimpleNamespace
from typing import cast

import pytest
from lxml import etree

from crm.daemon.cib.parse_thread import Reader
from crm.daemon.node.assembly import Node
from crm.daemon.observers import metrics
from crm.daemon.observers.metrics import Description
from crm.health.metrics import exposition


class Cluster:
    """A node with a clock and a policy worker, which numbers its descriptions; `busy`: it decides and does not
    describe.
    """

    def __init__(self, takes_s: float = 0.0) -> None:
        self.now_s = 1000.0
        self.asked = 0
        self.busy = False
        self.cib = SimpleNamespace(version="0.1.0", reader=Reader(lambda: etree.Element("cib")))
        self._takes_s = takes_s
        node = SimpleNamespace(cib=self.cib, policy=self)
        self._description = Description(cast(Node, node), lambda: self.now_s, self.overview)
        self.dc = "n1"

    async def overview(self) -> dict[str, str]:
        return {"dc": self.dc}

    async def describe(self, cib: bytes, epoch_s: int) -> str | None:
        self.asked += 1
        self.now_s += self._takes_s
        return None if self.busy else f"description {self.asked}"

    def scrape(self) -> tuple[str, bool]:
        """Return the text, and whether it is current."""
        return asyncio.run(self._description.get())[:2]


def test_a_description_holds_until_the_cib_changes_and_for_a_minute() -> None:
    cluster = Cluster()
    assert cluster.scrape() == cluster.scrape() == ("description 1", True)
    cluster.cib.version = "0.2.0"
    assert cluster.scrape() == ("description 2", True)
    cluster.now_s += metrics.FRESH_S - 1
    assert cluster.scrape() == ("description 2", True)
    cluster.now_s += 1
    assert cluster.scrape() == ("description 3", True)


def test_the_loss_of_the_dc_is_described_although_the_cib_stays() -> None:
    cluster = Cluster()
    cluster.scrape()
    cluster.dc = ""
    assert cluster.scrape() == ("description 2", True)


def test_while_the_worker_decides_the_last_description_is_given_and_marked_as_old() -> None:
    cluster = Cluster()
    cluster.scrape()
    cluster.cib.version, cluster.busy = "0.2.0", True
    assert cluster.scrape() == ("description 1", False)


def test_rapid_scrapes_of_a_changing_cib_leave_the_worker_time_to_decide() -> None:
    cluster = Cluster(takes_s=1.0)
    began = cluster.now_s
    for number in range(100):
        cluster.cib.version = f"0.2.{number}"
        cluster.scrape()
        cluster.now_s += 0.5
    assert 10 < cluster.asked <= (cluster.now_s - began) / (1 + metrics.REST) + 1


def test_scrapes_say_whether_they_are_current() -> None:
    text = exposition.render(metrics.scrapes({"pacemaker": (False, 0.25), "corosync": (True, 0.0)}))
    assert 'ha_cluster_scrape_success{collector="pacemaker"} 0\n' in text
    assert 'ha_cluster_scrape_success{collector="corosync"} 1\n' in text
    assert 'ha_cluster_scrape_duration_seconds{collector="pacemaker"} 0.25\n' in text


@pytest.mark.parametrize("busy", [True, False])
def test_without_any_description_the_rest_of_the_page_is_given(busy: bool) -> None:
    cluster = Cluster()
    cluster.busy = busy
    assert cluster.scrape() == (("", False) if busy else ("description 1", True))
