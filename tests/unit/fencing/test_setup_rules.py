"""The rules of `crm fencing setup` that need no cluster."""

import random
import re
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest

from crm import config
from crm.config.tables import TIE_BREAKER, TIMERS, WATCHDOG, with_table
from crm.workflows.fencing import machine, ways
from crm.workflows.fencing.survey import Machine, Site
from crm.workflows.fencing.watchdogs import LEAST_TIMEOUT_S
from crm.workflows.steps.orders import Fencing
from messaging.arbiter import certificates
from messaging.config import MessagingConfig, load_resolved
from messaging.daemon.settings_change import check_equipment
from messaging.errors import SetupError
from messaging.tiebreak import qdisk
from messaging.watchdog.core import presumed_ms

NODES = [("n1", ["192.0.2.1"]), ("n2", ["192.0.2.2"])]
PING = config.render(config.example("web", NODES, tie_breaker=config.TieBreaker("ping", ("192.0.2.254",))))
DISK = with_table(PING, TIE_BREAKER, {"type": "qdisk", "device": "/dev/disk/by-id/a"})
FED = with_table(DISK, WATCHDOG, {"device": "/dev/watchdog9", "timeout_ms": LEAST_TIMEOUT_S * 1000})


def resolved(text: str, folder: Path) -> MessagingConfig:
    (folder / "resolved.json").write_text(config.loads(text).to_resolved_json(folder / "vigil.toml"))
    return load_resolved(folder / "resolved.json")


def test_the_chosen_timers_add_up_to_less_than_twenty_seconds(tmp_path: Path) -> None:
    found = resolved(FED, tmp_path)
    assert found.timers.deadtime_ms + presumed_ms(found) == 19_800


def test_the_rest_of_the_file_stays_as_it_is_written() -> None:
    assert FED.startswith(PING.partition("[quorum.tie_breaker]")[0]) and PING.partition("[paths]")[2] in FED
    assert with_table(FED, WATCHDOG, {"device": "/dev/watchdog9"}) == FED


def test_a_running_node_gets_a_third_vote_but_never_another_one(tmp_path: Path) -> None:
    check_equipment(resolved(PING, tmp_path), resolved(FED, tmp_path))
    for old, new in (("by-id/a", "by-id/b"), ("watchdog9", "watchdog8"), ("deadtime_ms = 2000", "deadtime_ms = 3000")):
        with pytest.raises(ValueError, match=r"cannot be replaced|not in force"):
            check_equipment(resolved(FED, tmp_path), resolved(FED.replace(old, new), tmp_path))


@pytest.mark.parametrize("offset", [0, 1080, 3 << 20, (16 << 20) - 8192])
def test_a_disk_with_data_is_not_written(offset: int, tmp_path: Path) -> None:
    content = (bytes(offset) + b"data").ljust(16 << 20, b"\0")
    (disk := tmp_path / "disk").write_bytes(content)
    with pytest.raises(SetupError, match="has data"):
        machine.format_disk(resolved(PING, tmp_path), Fencing(disk=str(disk), use="vote"))
    assert disk.read_bytes() == content


def test_a_disk_is_prepared_once_and_never_taken_from_another_cluster(tmp_path: Path) -> None:
    (disk := tmp_path / "disk").write_bytes(bytes(4 << 20))
    own, job = resolved(PING, tmp_path), Fencing(disk=str(disk), use="vote")
    assert machine.format_disk(own, job)["vote"] == machine.format_disk(own, job)["vote"] != ""
    qdisk.make(str(disk), "mail", "", force=True)
    with pytest.raises(SetupError, match="belongs to cluster 'mail'"):
        machine.format_disk(own, job)


def test_the_way_that_fits_comes_first() -> None:
    plain = Machine(agents=(ways.PLUG.agent,), watchdog="/dev/watchdog9", tie_breaker="ping")
    assert Site("web", "a", dict.fromkeys("ab", plain)).offers()[0].way is ways.PLUG
    offers = Site("web", "a", dict.fromkeys("abc", plain)).offers()
    assert [each.way.name for each in offers if not each.obstacles] == ["watchdog", "plug"]


def test_the_provider_of_the_servers_comes_first() -> None:
    rented = Machine(agents=(ways.PLUG.agent, ways.RENTED[0].agent), vendor="Amazon EC2")
    assert Site("web", "a", dict.fromkeys("ab", rented), virtual=True).offers()[0].way.name == "aws"


@pytest.mark.parametrize(
    ("timers", "initdead_ms"),
    [
        ("", 15_000),
        ("failover_ms = 500", 15_000),
        ("deadtime_ms = 900\nwarntime_ms = 500\ninitdead_ms = 60000", 60_000),
    ],
)
def test_a_new_deadtime_replaces_the_times_that_follow_from_it(timers: str, initdead_ms: int, tmp_path: Path) -> None:
    text = with_table(re.sub(r"(?s)(\[timers\]\n).*?\n(?=\[)", rf"\1{timers}\n", PING), TIMERS, {"deadtime_ms": 5000})
    found = resolved(text, tmp_path).timers
    assert (found.deadtime_ms, found.warntime_ms, found.initdead_ms) == (5000, 2500, initdead_ms)


def test_a_place_is_read_or_refused() -> None:
    assert ways.PLUG.parameters("http://[fd00::1]:8080/2") == {"ip": "fd00::1", "ipport": "8080", "outlet": "2"}
    dice, found = random.Random(3), []
    for _ in range(3000):
        with suppress(ValueError):
            found.append(ways.PLUG.parameters("".join(dice.choices('a019.:/[]- \n"²', k=dice.randrange(7)))))
    assert found
    for each in found:
        assert int(each.get("outlet", 1)) > 0 and int(each.get("ipport", 1)) > 0 and not set(each["ip"]) & set(' \n"/')


@pytest.mark.parametrize("system", ["Blade.2", "redfish/v1/Systems/Blade.2/"])
def test_a_system_of_a_chassis_is_named_by_its_id_or_its_url(system: str) -> None:
    found = ways.named("redfish").parameters(f"https://[FD00::1]/{system}")
    assert found == {"ip": "[fd00::1]", "systems_uri": "/redfish/v1/Systems/Blade.2"}


def test_the_module_of_a_watchdog_is_found_unless_it_is_built_in(tmp_path: Path) -> None:
    for number, name in ((7, "iTCO_wdt"), (8, "built_in")):
        (tmp_path / "module" / name).mkdir(parents=True)
        (driver := tmp_path / f"class/watchdog/watchdog{number}/device/driver").mkdir(parents=True)
        (driver / "module").symlink_to(tmp_path / "module" / name)
    (tmp_path / "module/ipmi_watchdog").mkdir()
    for name in ("iTCO_wdt", "ipmi_watchdog"):
        (tmp_path / "module" / name / "initstate").write_text("live")
    devices = ("/dev/watchdog7", "/dev/watchdog8", "/dev/watchdog", "/lab/watchdog")
    assert [machine.module_of(each, tmp_path) for each in devices] == ["iTCO_wdt", "", "ipmi_watchdog", ""]


LATE_TLS = """
import pathlib, sys
sys.modules["ssl"] = None
import asyncio
from messaging.tiebreak.kinds import allow_tls
async def main():
    allow_tls()
    from messaging.arbiter.certificates import server_context
    from messaging.tiebreak.arbiter import client_context
    context = server_context(pathlib.Path(sys.argv[1]))
    server = await asyncio.start_server(lambda _, writer: writer.write(b"vote"), "127.0.0.1", ssl=context)
    reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname(), ssl=client_context(sys.argv[2]))
    print((await reader.readexactly(4)).decode())
asyncio.run(main())
"""


def test_a_daemon_that_has_started_without_tls_can_reach_an_arbiter(tmp_path: Path) -> None:
    certificates.make_authority(tmp_path)
    command = [sys.executable, "-c", LATE_TLS, str(tmp_path), str(certificates.add_cluster(tmp_path, "web"))]
    ended = subprocess.run(command, capture_output=True, text=True, check=False)
    assert ended.stdout == "vote\n", ended.stderr


@pytest.mark.parametrize(
    ("way", "remedy"),
    [("vmware", "package fence-agents-vmware-rest, or"), ("plug", "upgrade Vigil"), ("aws", "upgrade Vigil")],
)
def test_a_missing_agent_is_named_with_the_package_that_has_it(way: str, remedy: str) -> None:
    (obstacle,) = Site("web", "a", dict.fromkeys("ab", Machine())).obstacles(ways.WAYS[way])
    assert remedy in obstacle
