"""The settings of messaging that can change while it runs, and the refusal of the others."""

import re
from dataclasses import replace

import pytest
from messaging_world import make_config

from messaging.config import Endpoint, MessagingConfig, NodeConfig, TieBreakerConfig, TieBreakerType, WatchdogConfig
from messaging.daemon import settings_change


def elsewhere(config: MessagingConfig) -> MessagingConfig:
    """Return the same cluster with other addresses and timers."""
    nodes = tuple(
        NodeConfig(node.node_id, node.name, node.votes, (Endpoint("10.9.9.9", node.node_id),)) for node in config.nodes
    )
    return replace(config, nodes=nodes, timers=replace(config.timers, deadtime_ms=60_000, vouch_ms=9999))


def test_timers_links_and_addresses_change_and_the_settings_of_crm_and_device_stay() -> None:
    present = make_config(1, 3)
    wanted = replace(elsewhere(present), watchdog=WatchdogConfig("", 5000))
    settings_change.check(present, wanted)
    final = settings_change.final(present, wanted)
    assert final.nodes == wanted.nodes
    assert final.timers == replace(wanted.timers, vouch_ms=present.timers.vouch_ms)
    assert final.watchdog == present.watchdog
    settings_change.check(settings_change.between(present, wanted), wanted)


def test_other_settings_need_a_restart() -> None:
    present = make_config(1, 3)
    for section, wanted in (
        ("[cluster]", replace(present, cluster="other")),
        ("[watchdog]", replace(present, watchdog=WatchdogConfig("/dev/watchdog"))),
        ("[quorum]", replace(present, quorum=replace(present.quorum, wait_for_all=True))),
        ("[[nodes]]", replace(present, nodes=present.nodes[:2])),
        ("[cluster] and [paths]", replace(present, cluster="other", log_level="debug")),
    ):
        with pytest.raises(ValueError, match=re.escape(f"{section} of vigil.toml has changed")):
            settings_change.check(present, wanted)


@pytest.mark.parametrize("kind", [TieBreakerType.QDISK, TieBreakerType.ARBITER])
def test_timers_on_which_an_exclusive_tie_breaker_relies_do_not_change(kind: TieBreakerType) -> None:
    plain = make_config(1, 2)
    present = replace(plain, quorum=replace(plain.quorum, tie_breaker=TieBreakerConfig(kind=kind)))
    with pytest.raises(ValueError, match="crm cluster stop --all"):
        settings_change.check(present, elsewhere(present))
    settings_change.check(present, replace(elsewhere(present), timers=present.timers))
