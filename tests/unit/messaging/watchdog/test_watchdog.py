"""The watchdog: when it is fed, what may be presumed of a lost node, and a real pipe as its device."""

import errno
import os
import select
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from arbiter_world import config_of

from messaging.config import MessagingConfig, TieBreakerConfig, TieBreakerType, WatchdogConfig
from messaging.errors import SetupError
from messaging.watchdog.core import Commit, Effect, Feed, Health, WatchdogCore, presumed_ms
from messaging.watchdog.device import Device, Watchdog

TIMEOUT_MS = 1000
WELL = Health(quorate=True, in_group=True, attached=True)
NO_QUORUM = replace(WELL, quorate=False)
NO_CRM = replace(WELL, in_group=False, attached=False)


def rules(**changes: str) -> WatchdogConfig:
    return replace(WatchdogConfig("/dev/watchdog", TIMEOUT_MS), **changes)  # type: ignore[arg-type]


def feeds(effects: list[Effect]) -> bool:
    return Feed() in effects


def committed(**changes: str) -> WatchdogCore:
    core = WatchdogCore(rules(**changes), committed=False)
    assert core.look(WELL, 0) == [Commit(True), Feed()]
    return core


def test_a_node_that_starts_is_fed_until_it_has_something_to_lose() -> None:
    core = WatchdogCore(rules(), committed=False)
    for now_ms in range(0, 10_000, 200):
        assert core.look(Health(quorate=False, in_group=False, attached=False), now_ms) == [Feed()]
    assert not core.watched


def test_a_node_that_lost_its_quorum_is_not_fed_until_it_has_it_again() -> None:
    core = committed()
    assert not feeds(core.look(NO_QUORUM, 200))
    assert core.hungry == "this node has no quorum"
    assert core.watched, "its peers must be able to rely on the watchdog now"
    assert feeds(core.look(WELL, 400))


def test_the_goodbye_of_messaging_alone_stops_only_a_watchdog_on_which_nobody_relies() -> None:
    assert committed().may_stop(WELL, goodbye=True, relied_on=False)
    assert not committed().may_stop(WELL, goodbye=True, relied_on=True)
    assert not committed().may_stop(NO_CRM, goodbye=True, relied_on=True)
    assert not committed().may_stop(WELL, goodbye=False, relied_on=False)


def test_a_daemon_that_was_restarted_knows_that_there_was_something_to_lose() -> None:
    core = WatchdogCore(rules(), committed=True)
    assert core.watched
    assert not feeds(core.look(NO_QUORUM, 0))


def test_a_crm_may_be_away_for_half_of_the_timeout_and_may_leave_cleanly() -> None:
    core = committed()
    assert feeds(core.look(NO_CRM, 200))
    assert feeds(core.look(NO_CRM, 200 + TIMEOUT_MS // 2))
    assert not feeds(core.look(NO_CRM, 201 + TIMEOUT_MS // 2))
    assert feeds(core.look(WELL, 900))
    assert core.look(replace(NO_CRM, departed=True), 1000) == [Commit(False), Feed()]
    assert feeds(core.look(replace(NO_CRM, departed=True, quorate=False), 9000))


def test_each_loss_can_be_ignored_and_the_disk_counts_only_when_asked_for() -> None:
    assert feeds(committed(on_quorum_loss="ignore").look(NO_QUORUM, 200))
    core = committed(on_crm_loss="ignore")
    assert feeds(core.look(NO_CRM, 200)) and feeds(core.look(NO_CRM, 9000))
    no_disk = replace(WELL, disk=False)
    assert feeds(committed().look(no_disk, 200))
    assert not feeds(committed(on_disk_loss="reset").look(no_disk, 200))


def test_an_order_to_stop_feeding_is_final() -> None:
    core = committed()
    kept, said = core.order("evicted")
    assert kept == Commit(True, "evicted") and "evicted" in getattr(said, "text", "")
    assert core.order("again") == []
    assert not feeds(core.look(WELL, 200)) and not feeds(core.look(replace(NO_CRM, departed=True), 9000))


def configured(tie_breaker: TieBreakerConfig | None = None, **changes: bool) -> MessagingConfig:
    config = replace(config_of(1, 2), watchdog=rules())
    quorum = replace(config.quorum, **changes)  # type: ignore[arg-type]
    return replace(config, quorum=replace(quorum, tie_breaker=tie_breaker) if tie_breaker else quorum)


def test_a_time_may_be_presumed_only_where_two_sides_are_never_both_quorate() -> None:
    config = configured()
    expected = 3 * TIMEOUT_MS + config.timers.deadtime_ms + 2 * config.timers.keepalive_ms
    assert presumed_ms(config) == expected
    assert presumed_ms(configured(TieBreakerConfig(TieBreakerType.QDISK))) == expected
    assert presumed_ms(configured(TieBreakerConfig(TieBreakerType.QDISK, master_wins=False))) == 0
    assert presumed_ms(configured(TieBreakerConfig(TieBreakerType.PING))) == 0
    assert presumed_ms(configured(two_node=True)) == 0
    assert presumed_ms(configured(ignore=True)) == 0
    for loss in ("on_quorum_loss", "on_crm_loss"):
        assert presumed_ms(replace(config, watchdog=rules(**{loss: "ignore"}))) == 0
    assert presumed_ms(replace(config, watchdog=WatchdogConfig())) == 0


# --- a pipe as device -------------------------------------------------------------------------------------------------


def test_the_device_is_fed_while_all_is_well_and_stopped_by_a_clean_end_only(tmp_path: Path) -> None:
    pipe = tmp_path / "dog"
    os.mkfifo(pipe)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    config = replace(configured(), run_dir=tmp_path, watchdog=replace(rules(), device=str(pipe)))
    health = [WELL]
    announced: list[bool] = []
    made = Watchdog(config, lambda: health[0], announced.append)
    made.open()
    assert os.read(reader, 100) == b"1000\n", "opening starts the device"
    made.look(0)
    assert os.read(reader, 100) == b"1000\n"
    assert announced == [True]
    assert (tmp_path / "watchdog").exists()
    health[0] = NO_QUORUM
    made.look(200)
    with pytest.raises(BlockingIOError):
        os.read(reader, 100)
    assert made.status()["not_fed"] == "this node has no quorum"
    again = Watchdog(config, lambda: health[0], announced.append)  # a killed daemon's successor
    assert again.status()["committed"] is True
    made.close(goodbye=True)  # SIGTERM for messaging alone: the resources run on, and the others assume a reset
    with pytest.raises(BlockingIOError):
        os.read(reader, 100)
    health[0] = replace(NO_CRM, departed=True)
    made.close(goodbye=True)
    assert os.read(reader, 100) == b"V\n"
    assert not (tmp_path / "watchdog").exists()
    again.open()
    assert os.read(reader, 100) == b"1000\n", "a stopped device is started again"
    again.order("evicted")
    again.close(goodbye=True)
    with pytest.raises(BlockingIOError):
        os.read(reader, 100)
    health[0] = WELL
    third = Watchdog(config, lambda: health[0], announced.append)  # A restart does not lift the order.
    third.open()
    third.look(9000)
    assert third.status()["not_fed"] == "evicted"
    with pytest.raises(BlockingIOError):
        os.read(reader, 100)
    os.close(reader)


class Restarts:
    """A committed node whose first daemon was killed. Its device is a pipe, and still counts."""

    def __init__(self, folder: Path) -> None:
        self.pipe = folder / "dog"
        os.mkfifo(self.pipe)
        self.reader = os.open(self.pipe, os.O_RDWR | os.O_NONBLOCK)
        self.config = replace(configured(), run_dir=folder, watchdog=rules(device=str(self.pipe)))
        self.health = WELL
        self.announced: list[bool] = []
        self.start()
        self.written()
        self.health = NO_QUORUM

    def start(self) -> Watchdog:
        made = Watchdog(self.config, lambda: self.health, self.announced.append)
        made.open()
        made.look(0)
        return made

    def written(self) -> bytes:
        return os.read(self.reader, 1000) if select.select([self.reader], [], [], 0)[0] else b""


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Restarts]:
    made = Restarts(tmp_path)
    yield made
    os.close(made.reader)


def test_restarts_of_the_daemon_do_not_keep_a_node_without_quorum_alive(node: Restarts) -> None:
    for _ in range(3):
        made = node.start()
        made.close(goodbye=False)
    assert node.written() == b""
    assert node.announced == [True] * 4, "the others may still rely on the reset"
    assert made.status()["open"]


def test_the_next_daemon_takes_the_device_over_when_it_may_feed(node: Restarts) -> None:
    made = node.start()
    node.health = WELL
    made.look(200)
    assert node.written() == b"1000\n1000\n"


def test_the_next_daemon_stops_a_device_that_it_has_never_fed(node: Restarts) -> None:
    made = node.start()
    node.health = replace(NO_CRM, departed=True)
    made.close(goodbye=True)
    assert node.written().endswith(b"V\n")
    node.start()
    assert node.written().startswith(b"1000\n")


def test_new_settings_reach_the_device_at_the_start(node: Restarts) -> None:
    node.config = replace(node.config, watchdog=replace(node.config.watchdog, timeout_ms=700))
    node.start()
    assert node.written() == b"700\n"


def test_a_device_that_has_disappeared_during_a_restart_is_reported(node: Restarts) -> None:
    made = node.start()
    node.pipe.unlink()
    node.health = WELL
    made.look(200)
    assert "there is no such device" in made.status()["not_fed"]
    assert node.announced[-1] is False


def test_an_unusable_device_is_named(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    os.mkfifo(tmp_path / "pipe")
    for name, why in (("absent", "there is no such device"), ("file", "is no watchdog"), ("pipe", "nobody reads it")):
        with pytest.raises(SetupError, match=why):
            Device(str(tmp_path / name), TIMEOUT_MS)


def test_a_daemon_that_ends_without_a_goodbye_stops_the_device_only_where_nothing_is_to_be_lost(tmp_path: Path) -> None:
    pipe = tmp_path / "dog"
    os.mkfifo(pipe)
    reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)
    config = replace(configured(), run_dir=tmp_path, watchdog=replace(rules(), device=str(pipe)))
    health = [Health(quorate=False, in_group=False, attached=False)]
    made = Watchdog(config, lambda: health[0], lambda _: None)
    made.open()
    made.look(0)
    made.close(goodbye=False)
    assert os.read(reader, 100) == b"1000\n1000\nV\n", "a wrong configuration must not reset the machine"
    health[0] = WELL
    made.open()
    made.look(200)
    made.close(goodbye=False)
    assert os.read(reader, 100) == b"1000\n1000\n", "the node may run resources, so the device stays armed"
    os.close(reader)
    made.look(400)
    assert made.status()["not_fed"], "the pipe has no reader any more"


class Driver:
    """Emulates the answers of a kernel driver. The device itself is a file.

    `pretimeout` None: the driver has no pretimeout. `fixed`: it cannot be changed.
    """

    def __init__(self, seconds: int, options: int, pretimeout: int | None = None, fixed: bool = False) -> None:
        self.seconds = seconds
        self.options = options
        self.pretimeout = pretimeout
        self.fixed = fixed

    def ioctl(self, _descriptor: int, request: int, answer: Any, _mutate: bool) -> int:
        if request == 0x80285700:
            answer[:4] = self.options.to_bytes(4, sys.byteorder)
        elif request in (0xC0045708, 0x80045709):
            if self.pretimeout is None or (self.fixed and request == 0xC0045708):
                raise OSError(errno.EOPNOTSUPP, "not supported")
            if request == 0xC0045708:
                self.pretimeout = answer[0]
            answer[0] = self.pretimeout
        else:
            answer[0] = self.seconds
        return 0


@pytest.mark.parametrize(("options", "outlives"), [(0x8180, True), (0x8080, False)])
def test_only_a_driver_with_magic_close_goes_on_when_its_user_is_killed(
    tmp_path: Path, options: int, outlives: bool
) -> None:
    path = tmp_path / "watchdog"
    path.touch()

    device = Device(str(path), 10_000, Driver(10, options).ioctl)

    assert device.outlives_us is outlives
    device.close()


def test_a_device_that_resets_nothing_is_refused(tmp_path: Path) -> None:
    """The other nodes would start this node's resources while it runs on."""
    (tmp_path / "watchdog").touch()
    with pytest.raises(SetupError, match="only raises an alarm"):
        Device(str(tmp_path / "watchdog"), 10_000, Driver(10, 0x8580).ioctl)
    assert (tmp_path / "watchdog").read_bytes() == b"V", "it was opened, so it is stopped again"


def test_a_shorter_time_than_asked_for_is_taken_and_the_node_is_fed_more_often(tmp_path: Path) -> None:
    path = tmp_path / "watchdog"
    path.touch()
    device = Device(str(path), 10_000, Driver(3, 0x8180).ioctl)
    core = WatchdogCore(replace(rules(), timeout_ms=10_000), committed=False)

    core.fit(device.timeout_ms)

    assert device.timeout_ms == 3000
    assert core.interval_ms == 600
    device.close()


@pytest.mark.parametrize(("pretimeout", "fixed", "left_ms"), [(9, False, 10_000), (3, True, 7000), (0, True, 10_000)])
def test_a_pretimeout_is_disabled_or_the_device_is_fed_more_often(
    tmp_path: Path, pretimeout: int, fixed: bool, left_ms: int
) -> None:
    """hpwdt panics 9 s before the reset: a healthy node would panic 1 s after each feeding."""
    (tmp_path / "watchdog").touch()
    device = Device(str(tmp_path / "watchdog"), 10_000, Driver(10, 0x8180, pretimeout, fixed).ioctl)
    assert device.timeout_ms == left_ms
    device.close()


def test_a_pretimeout_that_leaves_no_time_to_feed_is_refused_with_the_fix(tmp_path: Path) -> None:
    (tmp_path / "watchdog").touch()
    with pytest.raises(SetupError, match=r"pretimeout.*at least 11000"):
        Device(str(tmp_path / "watchdog"), 10_000, Driver(10, 0x8180, 10, fixed=True).ioctl)


def test_a_refused_device_that_never_stops_is_reported_before_it_resets_the_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """Opening a device starts it, and with `nowayout` nothing stops it any more (watchdog-api.rst)."""
    (tmp_path / "watchdog").touch()
    (tmp_path / "watchdog0").mkdir()
    (tmp_path / "watchdog0/nowayout").write_text("1\n")
    monkeypatch.setattr("messaging.watchdog.device.CLASS", tmp_path)
    with pytest.raises(SetupError, match="set timeout_ms to 60000"):
        Device(str(tmp_path / "watchdog"), 10_000, Driver(60, 0x8180).ioctl)
    assert "it resets this node within 60000 ms" in caplog.text
