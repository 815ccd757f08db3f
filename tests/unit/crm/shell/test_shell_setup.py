"""Making and joining clusters: everything is checked first, and a failure leaves nothing behind."""

import os
import stat
from pathlib import Path

import pytest

from crm import config as configuration
from crm.config.__main__ import main as edit_configuration
from crm.shell.cluster import setup
from crm.shell.main import start
from crm.shell.session import ShellError
from messaging.arbiter import certificates
from messaging.daemon.persist import StateStore
from messaging.quorum import votes
from messaging.wire import keyring


def init(folder: Path, *more: str) -> int:
    words = ["cluster", "init", "--config", str(folder / "vigil.toml"), "--name", "demo", "--as", "n1"]
    return start([*words, "--node", "n1=127.0.0.1", "--node", "n2=127.0.0.2", *more])


def mode_of(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def test_init_writes_a_valid_configuration_and_private_keys(tmp_path: Path) -> None:
    assert init(tmp_path / "etc", "--ping", "127.0.0.9", "--tie-breaker", "ping") == 0
    config = configuration.load(tmp_path / "etc" / "vigil.toml")
    assert config.cluster_name == "demo"
    assert [node.name for node in config.nodes] == ["n1", "n2"]
    assert config.node.name == "n1"
    assert config.quorum.tie_breaker.targets == ("127.0.0.9",)
    assert mode_of(tmp_path / "etc" / "keys") == 0o600
    assert keyring.load(Path(config.key_file)).sending.key_id == 1


def test_all_timers_follow_from_one_wanted_failover_time(tmp_path: Path) -> None:
    assert init(tmp_path / "etc", "--failover-ms", "3000", "--qdisk", "/dev/sdx") == 0
    config = configuration.load(tmp_path / "etc" / "vigil.toml")
    assert (config.timers.deadtime_ms, config.timers.keepalive_ms, config.timers.vouch_ms) == (2400, 480, 3000)
    disk = config.quorum.tie_breaker
    assert (disk.tko + 2) * disk.interval_ms <= 2400 - 480


def test_init_does_not_overwrite_unless_forced(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert init(tmp_path) == 0
    keys = (tmp_path / "keys").read_bytes()
    assert init(tmp_path, "--port", "6000") == 1
    assert "exists already (--force replaces)" in capsys.readouterr().err
    assert init(tmp_path, "--force") == 0
    assert (tmp_path / "keys").read_bytes() == keys


@pytest.mark.parametrize(
    ("more", "said"),
    [
        (["--node", "n3"], "expected NAME=ADDRESS"),
        (["--node", "n1=127.0.0.3"], "n1"),
        (["--node", "n3=127.0.0.3,127.0.1.3"], "expected one address for each of the 2 links"),
        (["--mode", "multicast", "--group", "10.0.0.1"], "expected a multicast address"),
        (["--deadtime-ms", "1"], "deadtime_ms"),
        (["--tie-breaker", "ping"], "targets"),
    ],
)
def test_errors_are_reported_and_nothing_is_written(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], more: list[str], said: str
) -> None:
    assert init(tmp_path / "etc", *more) == 1
    assert said in capsys.readouterr().err
    assert not (tmp_path / "etc").exists()


def test_the_node_must_be_named_if_the_host_name_does_not_identify_it(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    words = ["cluster", "init", "--config", str(tmp_path / "vigil.toml"), "--node", "no-such-host=127.0.0.1"]
    assert start(words) == 1
    assert "say which it is with --as NAME" in capsys.readouterr().err


def test_join_writes_the_same_cluster_for_another_node(tmp_path: Path) -> None:
    assert init(tmp_path / "a") == 0
    words = [
        "cluster",
        "join",
        "--config",
        str(tmp_path / "a/vigil.toml"),
        "--key",
        str(tmp_path / "a/keys"),
        "--node",
        "n2",
    ]
    assert start([*words, "--to", str(tmp_path / "b/vigil.toml"), "--key-file", str(tmp_path / "b/keys")]) == 0
    config = configuration.load(tmp_path / "b" / "vigil.toml")
    assert config.node.name == "n2"
    assert config.cluster_name == "demo"
    assert (tmp_path / "b/keys").read_text() == (tmp_path / "a/keys").read_text()
    assert mode_of(tmp_path / "b/keys") == 0o600
    assert start(["cluster", "check", "--config", str(tmp_path / "b/vigil.toml")]) == 0


def test_the_check_names_an_own_address_that_the_machine_lacks(tmp_path, capsys):
    config = tmp_path / "vigil.toml"
    assert (
        start(["cluster", "init", "--only-files", "--config", str(config), "--node", "n1=127.0.0.1", "--as", "n1"]) == 0
    )
    config.write_text(config.read_text().replace("127.0.0.1", "203.0.113.77"))
    capsys.readouterr()
    assert start(["cluster", "check", "--config", str(config)]) == 0
    assert "this machine has no address 203.0.113.77" in capsys.readouterr().err


def test_an_invited_node_begins_with_the_votes_that_count_without_it(tmp_path: Path) -> None:
    state = tmp_path / "state"
    assert init(tmp_path / "a", "--state-dir", str(state)) == 0
    source, keys = str(tmp_path / "a/vigil.toml"), str(tmp_path / "a/keys")
    of_first = votes.roll_document(votes.configured({1: 1}, 1))

    def join(electorate: dict[str, object]) -> None:
        extra = setup.Extra(electorate=electorate)
        setup.join(source, keys, "n2", tmp_path / "b/vigil.toml", tmp_path / "b/keys", extra=extra, force=True)

    join(votes.roll_document(votes.configured({1: 1, 2: 1}, 2)))
    assert not state.exists(), "the node counts itself, as the cluster does"
    with pytest.raises(ShellError, match="whose votes count"):
        join({"current": {"members": ["?"]}})
    join(of_first)
    store = StateStore(state, tmp_path / "run")
    store.begin()
    assert store.notes == []
    assert store.durable.roll is not None
    assert store.durable.roll.current.members == (1,)
    kept = (state / "messaging.json").read_text()
    join(votes.roll_document(votes.configured({3: 1}, 1)))
    assert (state / "messaging.json").read_text() == kept, "a node that was a member keeps its own"


@pytest.mark.parametrize(
    ("break_it", "node", "said"),
    [
        (lambda folder: (folder / "keys").write_text("nonsense"), "n2", "expected 'ID HEX'"),
        (lambda folder: (folder / "keys").unlink(), "n2", "keys: No such file"),
        (lambda folder: (folder / "vigil.toml").write_text("[cluster"), "n2", "vigil.toml"),
        (lambda folder: (folder / "vigil.toml").unlink(), "n2", "cannot read"),
        (lambda folder: None, "n7", "has no node 'n7'; it has n1, n2"),
    ],
)
def test_a_join_that_cannot_work_writes_nothing(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], break_it: object, node: str, said: str
) -> None:
    assert init(tmp_path / "a") == 0
    break_it(tmp_path / "a")  # type: ignore[operator]
    words = [
        "cluster",
        "join",
        "--config",
        str(tmp_path / "a/vigil.toml"),
        "--key",
        str(tmp_path / "a/keys"),
        "--node",
        node,
    ]
    assert start([*words, "--to", str(tmp_path / "b/vigil.toml"), "--key-file", str(tmp_path / "b/keys")]) == 1
    assert said in capsys.readouterr().err
    assert not (tmp_path / "b").exists()


def test_a_machine_without_the_nodes_address_does_not_join(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    folder = tmp_path / "a"
    words = [
        "cluster",
        "init",
        "--config",
        str(folder / "vigil.toml"),
        "--as",
        "n1",
        "--node",
        "n1=198.51.100.1",
        "--node",
        "n2=198.51.100.2",
    ]
    assert start(words) == 0
    words = ["cluster", "join", "--config", str(folder / "vigil.toml"), "--key", str(folder / "keys"), "--node", "n2"]
    assert start([*words, "--to", str(tmp_path / "b/vigil.toml"), "--key-file", str(tmp_path / "b/keys")]) == 1
    assert "this machine has no address of n2" in capsys.readouterr().err
    assert not (tmp_path / "b").exists()


@pytest.mark.parametrize("failing", [0, 1, 2])
def test_a_failure_at_any_step_removes_the_written_files(tmp_path: Path, failing: int) -> None:
    """For each file in turn, its folder cannot be created."""
    (tmp_path / "file").write_text("in the way")
    files = [setup.File(tmp_path / f"new{number}" / "f", "text", 0o600) for number in range(3)]
    files[failing] = setup.File(tmp_path / "file" / "f", "text", 0o600)
    with pytest.raises(ShellError, match="nothing was changed"):
        setup.write_all(files)
    assert sorted(path.name for path in tmp_path.iterdir()) == ["file"]


def test_daemons_that_wrote_something_before_they_failed_hide_no_reason(tmp_path: Path) -> None:
    def failing() -> None:
        (tmp_path / "state" / "cib.xml").write_text("<cib/>")
        raise ShellError("the daemons of this node cannot start")

    with pytest.raises(ShellError, match="cannot start"):
        setup.write_all([setup.File(tmp_path / "state" / "messaging.json", "{}", 0o600)], then=failing)
    assert not (tmp_path / "state" / "messaging.json").exists()


def test_a_failure_restores_the_earlier_files(tmp_path: Path) -> None:
    old = tmp_path / "old"
    old.write_text("as it was")
    old.chmod(0o640)
    (tmp_path / "file").write_text("in the way")
    with pytest.raises(ShellError):
        setup.write_all([setup.File(old, "new", 0o600), setup.File(tmp_path / "file" / "f", "x", 0o600)], force=True)
    assert old.read_text() == "as it was"
    assert mode_of(old) == 0o640


def test_an_interruption_restores_the_earlier_files(tmp_path: Path) -> None:
    """Ctrl-C while the daemons start must not leave half a cluster behind."""

    def interrupted() -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        setup.write_all([setup.File(tmp_path / "new" / "f", "x", 0o600)], then=interrupted)
    assert list(tmp_path.iterdir()) == []


def test_users_can_read_the_configuration_whatever_roots_umask_is(tmp_path: Path) -> None:
    before = os.umask(0o077)
    try:
        setup.write_all([setup.File(tmp_path / "etc" / "vigil.toml", "x", 0o644)])
    finally:
        os.umask(before)
    assert mode_of(tmp_path / "etc") & 0o777 == 0o755
    assert mode_of(tmp_path / "etc" / "vigil.toml") == 0o644


def test_keygen_never_lets_others_read_a_key(tmp_path: Path) -> None:
    before = os.umask(0)
    try:
        assert start(["cluster", "keygen", "--key-file", str(tmp_path / "keys")]) == 0
    finally:
        os.umask(before)
    assert mode_of(tmp_path / "keys") == 0o600
    assert start(["cluster", "keygen", "--key-file", str(tmp_path / "keys")]) == 1


def test_files_that_an_editor_saved_with_a_byte_order_mark_are_read_as_without_it(tmp_path: Path) -> None:
    assert init(tmp_path / "a") == 0
    config, keys = tmp_path / "a/vigil.toml", tmp_path / "a/keys"
    for path in (config, keys):
        path.write_bytes(b"\xef\xbb\xbf" + path.read_bytes().replace(b"\n", b"\r\n"))
    assert start(["cluster", "check", "--config", str(config)]) == 0
    assert start(["cluster", "keygen", "--key-file", str(keys), "--add"]) == 0
    words = ["cluster", "join", "--config", str(config), "--key", str(keys), "--node", "n2"]
    assert start([*words, "--to", str(tmp_path / "b/vigil.toml"), "--key-file", str(tmp_path / "b/keys")]) == 0
    assert sorted(keyring.load(tmp_path / "b/keys").keys) == [1, 2]
    assert (
        edit_configuration(["edit", str(config), "--output", str(tmp_path / "next"), "add", "n3", "3", "1", "10.0.0.3"])
        == 0
    )
    assert [node.name for node in configuration.load(tmp_path / "next").nodes] == ["n1", "n2", "n3"]


def test_a_key_is_added_below_the_others_for_rotation(tmp_path: Path) -> None:
    path = tmp_path / "keys"
    assert start(["cluster", "keygen", "--key-file", str(path)]) == 0
    first = path.read_text()
    assert start(["cluster", "keygen", "--key-file", str(path), "--add"]) == 0
    assert path.read_text().startswith(first)
    ring = keyring.load(path)
    assert ring.sending.key_id == 1
    assert sorted(ring.keys) == [1, 2]


def test_check_reports_all_errors(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert init(tmp_path) == 0
    (tmp_path / "keys").chmod(0o644)
    assert start(["cluster", "check", "--config", str(tmp_path / "vigil.toml")]) == 1
    assert "others could read the keys" in capsys.readouterr().err


def test_check_finds_that_the_user_of_alert_agents_does_not_exist(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert init(tmp_path) == 0
    path = tmp_path / "vigil.toml"
    written = path.read_text()
    for user, code in (("hacluster", 0), ("", 0), ("root", 0), ("nosuchuser", 1)):
        path.write_text(written.replace('user = "hacluster"', f'user = "{user}"'))
        assert start(["cluster", "check", "--config", str(path)]) == code
    assert "there is no user 'nosuchuser' on this node" in capsys.readouterr().err


def test_a_quorum_disk_is_made_for_the_cluster_of_the_configuration(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    disk = tmp_path / "disk"
    assert init(tmp_path / "etc", "--qdisk", str(disk)) == 0
    config = configuration.load(tmp_path / "etc" / "vigil.toml")
    assert (config.quorum.tie_breaker.type, config.quorum.tie_breaker.device) == ("qdisk", str(disk))
    words = ["cluster", "mkqdisk", str(disk), "--label", "shared", "--config", str(tmp_path / "etc" / "vigil.toml")]
    assert start(words) == 0
    assert "'shared' of cluster demo" in capsys.readouterr().out
    assert start(words) == 1
    assert "--force replaces it" in capsys.readouterr().err
    assert start([*words, "--force"]) == 0


def test_init_with_an_arbiter_and_a_watchdog_writes_both_and_check_looks_at_the_arbiters_file(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    kept, config = tmp_path / "arbiter", tmp_path / "vigil.toml"
    certificate = kept / "clusters" / "demo.pem"
    words = ["--arbiter", "10.0.0.9", "--arbiter-certificate", str(certificate), "--watchdog", "/dev/null"]
    assert init(tmp_path, *words) == 0
    loaded = configuration.load(config)
    assert (loaded.quorum.tie_breaker.type, loaded.quorum.tie_breaker.address) == ("arbiter", "10.0.0.9")
    assert (loaded.watchdog.device, loaded.watchdog.on_quorum_loss) == ("/dev/null", "reset")

    def check() -> str:
        code = start(["cluster", "check", "--config", str(config)])
        said = capsys.readouterr()
        assert (code == 0) == ("good" in said.out)
        return said.out + said.err

    assert "cannot be read" in check()
    certificates.make_authority(kept)
    certificates.add_cluster(kept, "demo")
    assert "good" in check()
    certificates.add_cluster(kept, "other").rename(certificate)
    assert "is for cluster other" in check()
    assert init(tmp_path, *words, "--qdisk", "/dev/x", "--force") == 1
    assert "a cluster has one tie-breaker" in capsys.readouterr().err


def test_waiting_for_a_start_that_never_comes_ends_in_time(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert start(["--run-dir", str(tmp_path), "cluster", "wait_for_startup", "0"]) == 1
    assert "do not answer after 0 s" in capsys.readouterr().err


def test_a_member_gets_no_certificate_of_a_remote_node(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert init(tmp_path) == 0
    words = ["cluster", "certificate", "--remote", "--config", str(tmp_path / "vigil.toml")]
    assert start([*words, "n2", "--output", str(tmp_path / "n2.pem")]) == 1
    assert "n2 is a member of the cluster" in capsys.readouterr().err
    assert not (tmp_path / "n2.pem").exists()
    assert start([*words, "web7", "--output", str(tmp_path / "web7.pem")]) == 0
    assert mode_of(tmp_path / "web7.pem") == 0o600


def test_a_node_that_could_not_start_again_does_not_leave_for_a_restart(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    left: list[object] = []
    monkeypatch.setattr("crm.shell.cluster.start_stop.stop", left.append)
    missing = tmp_path / "vigil.toml"
    assert start(["--run-dir", str(tmp_path), "cluster", "restart", "--config", str(missing)]) == 1
    assert f"{missing} cannot be used" in capsys.readouterr().err
    assert left == []


def test_a_key_can_be_added_but_not_replaced_while_the_daemons_run(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert init(tmp_path) == 0
    monkeypatch.setattr("crm.shell.cluster.init_and_join.running_processes", lambda run_dir: [1])
    words = ["cluster", "keygen", "--config", str(tmp_path / "vigil.toml")]
    assert start([*words, "--force"]) == 1
    assert start([*words, "--add"]) == 0
    assert sorted(keyring.load(tmp_path / "keys").keys) == [1, 2]


def test_a_node_that_has_the_arbiters_certificate_already_joins(tmp_path: Path) -> None:
    first, certificate = tmp_path / "n1", tmp_path / "arbiter.pem"
    assert init(first, "--arbiter", "10.0.0.9", "--arbiter-certificate", str(certificate)) == 0

    def join(sent: str) -> None:
        given = (str(first / "vigil.toml"), str(first / "keys"), "n2", tmp_path / "vigil.toml", tmp_path / "keys")
        found = setup.joining(*given, setup.Extra(certificate=sent))
        setup.write_all(found.files, over=[each for each in found.over if each.path == certificate])

    certificate.write_text("the same\r\n")
    with pytest.raises(ShellError, match="exists already"):
        join("another\n")
    join("the same\n")
    assert mode_of(certificate) == 0o600
