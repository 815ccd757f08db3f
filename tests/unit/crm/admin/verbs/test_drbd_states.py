"""What DRBD says reaches status and commands.

The texts for DRBD 8.4 are shortened from real ones. Those with two peers follow the format of DRBD 9.
"""

import random
from pathlib import Path

import pytest
from test_old_data import BAN, Paper

from agents.common.formats.replication_lag import ReplicationLag
from crm.admin.commands.costs import Refused
from crm.admin.commands.resources import Move
from crm.admin.verbs.replicas import replication
from crm.admin.verbs.resources import state_in
from crm.api.status_answer import StatusAnswer
from crm.health.self_check import drbd_handlers
from crm.policy.replicas import drbd_states
from crm.policy.replicas.records import DRBD

SPLIT = "[ 66.1] block drbd0: Split-Brain detected but unresolved, dropping connection!\n"
AGAIN = "[ 70.2] drbd r0: conn( StandAlone -> Unconnected ) \n"
GOOD, AWAY, ALONE = "Connected Primary Established 0", "Connecting Unknown Off 8", "StandAlone Unknown Off 8"


def events(*peers: str, role: str = "Secondary", disk: str = "UpToDate", suspended: str = "no") -> str:
    lines = [f"resource name:r0 role:{role} suspended:{suspended}", f"device name:r0 volume:0 minor:0 disk:{disk}"]
    for number, (link, its_role, flow, kib) in enumerate(map(str.split, peers)):
        lines += [
            f"connection name:r0 peer-node-id:{number} connection:{link} role:{its_role} congested:no",
            f"peer-device name:r0 peer-node-id:{number} volume:0 replication:{flow} peer-disk:UpToDate out-of-sync:{kib}",
        ]
    return "".join(f"exists {line}\n" for line in (*lines, "-"))


@pytest.mark.parametrize(
    ("said", "log", "state", "lag_bytes"),
    [
        (events(GOOD), SPLIT, "synchronous", 0),
        (events(GOOD, AWAY), "", "synchronous", 0),
        (events("Connected Secondary Established 0", AWAY), "", "disconnected", 0),
        (events(AWAY), "", "disconnected", 0),
        (events(AWAY, role="Primary"), "", "disconnected", 8192),
        (events(AWAY, role="Primary", suspended="fencing"), "", "suspended", 8192),
        (events("Connected Primary SyncTarget 2", disk="Inconsistent"), "", "resync", 2048),
        (events("Connected Primary Behind 0"), "", "resync", 0),
        (events("Connected Primary Established 4"), "", "differs", 4096),
        (events(GOOD, disk="Diskless"), "", "bad-disk", 0),
        (events(GOOD, disk="Diskless client:yes"), "", "client", 0),
        (events(ALONE), AGAIN + SPLIT, "split-brain", 0),
        (events(ALONE), SPLIT + AGAIN.replace("r0", "r01"), "split-brain", 0),
        (events(ALONE), SPLIT + AGAIN, "standalone", 0),
        (events(ALONE), SPLIT.replace("drbd0", "drbd10"), "standalone", 0),
        (events(), "", "standalone", 0),
    ],
)
def test_state_and_amount_come_from_drbd(said: str, log: str, state: str, lag_bytes: int) -> None:
    copy = drbd_states.read("r0", said, "", log)
    assert (copy.state, copy.lag_bytes) == (state, lag_bytes)
    assert drbd_states.read("r", said, "", log) is None


def test_no_damage_makes_a_bad_copy_look_good() -> None:
    dice, said = random.Random(1), events(AWAY)
    for _ in range(500):
        begin, end = sorted(dice.randrange(len(said)) for _ in range(2))
        copy = drbd_states.read("r0", said[:begin] + dice.choice(("", ":", "\n", "²", "(")) + said[end:], "", SPLIT)
        assert copy is None or not drbd_states.READINGS[copy.state].progress.is_safe


def mirror(first: str, second: str, score: str | None = "10000", text: str = "", **given: str) -> Paper:
    paper = Paper(DRBD, text, ("10000", score), drbd_resource="r0", **given)
    paper.set("n1", "drbd-data", first)
    paper.set("n2", "drbd-data", second)
    return paper


def progress(paper: Paper) -> str:
    (standby,) = replication.read(state_in(paper.cib))
    return standby.progress


@pytest.mark.parametrize(("protocol", "expected"), [("A", "follows"), ("B", "follows"), ("C", "current")])
def test_only_protocol_c_promises_every_write(protocol: str, expected: str) -> None:
    word = drbd_states.read("r0", events(GOOD), f"    net {{\n        protocol        \t{protocol};\n").state.value
    assert progress(mirror(word, word)) == expected


@pytest.mark.parametrize(("protocols", "state"), [("CA", "synchronous"), ("AC", "asynchronous")])
def test_only_the_protocol_towards_the_primary_counts(protocols: str, state: str) -> None:
    shown = "".join(
        f"    connection {{\n        _peer_node_id {peer};\n        net {{\n            protocol \t{protocol};\n}}\n}}\n"
        for peer, protocol in enumerate(protocols)
    )
    assert drbd_states.read("r0", events(GOOD, "Connected Secondary Established 0"), shown).state == state


def test_a_node_without_a_disk_is_no_copy() -> None:
    assert "left, on n1" in mirror("synchronous", "client").findings()["last-copy"]
    assert "left, on n2" in mirror("client", "synchronous").findings()["last-copy"]
    assert "last-copy" not in mirror("synchronous", "synchronous").findings()


def test_drbd_knows_what_the_score_leaves_open() -> None:
    three = "clone datas data meta promotable=true clone-max=3"
    assert progress(mirror("disconnected", "synchronous", "1000", three)) == "current"
    assert progress(mirror("disconnected", "disconnected", "1000", three)) == "behind"
    assert progress(mirror("synchronous", "synchronous", None, remove_master_score_if_peer_primary="true")) == "current"


@pytest.mark.parametrize(("word", "score"), [("disconnected", "10000"), ("synchronous", "1000")])
def test_a_move_is_refused_if_either_witness_doubts_the_copy(word: str, score: str) -> None:
    with pytest.raises(Refused, match="changes that it lacks"):
        mirror(word, word, score).do(Move("datas", "n2", promoted=True))


def test_the_primary_counts_what_its_disconnected_peer_lacks() -> None:
    state = state_in(mirror("disconnected", "disconnected", text=BAN).cib)
    about = {"measurements": {"data": {"n1": ReplicationLag(state.now, True, lag_bytes=9_400_000).text()}}}
    assert "lacked 9.4 MB" in replication.read(state, StatusAnswer.decode(about))[0].in_full


@pytest.mark.parametrize("words", [("split-brain", "disconnected"), ("standalone", "split-brain")])
def test_a_split_brain_is_named_with_a_way_out_that_keeps_the_primary(words: tuple[str, str]) -> None:
    found = mirror(*words, text=BAN).findings()
    assert "on n2:  drbdadm disconnect r0; drbdadm connect --discard-my-data r0" in found["split-brain"]
    assert "Resolve the split brain" in found["replica-banned"] and "replica-behind" not in found


def test_frozen_writes_are_an_outage() -> None:
    found = mirror("suspended", "disconnected").findings()
    assert "all writes on n1" in found["writes-suspended"]
    assert "datas is down: DRBD holds back all writes on n1" in found["service-down"]
    assert "drbdadm status r0" in found["service-down"]


def test_a_frozen_spare_is_no_outage() -> None:
    assert "service-down" not in mirror("disconnected", "suspended").findings()


@pytest.mark.parametrize(
    ("line", "path", "wrong"),
    [
        ('fence-peer "/usr/lib/drbd/crm-fence-peer.sh";', "sbin bin", "sbin/cibadmin"),
        ("unfence-peer\n /usr/lib/drbd/crm-unfence-peer.9.sh;", "sbin bin", "(unfence-peer)"),
        ('fence-peer "crm-fence-peer.sh -a #uname";', "empty", "no cibadmin"),
        ('fence-peer "PATH=$PATH:OURS crm-fence-peer.sh";', "sbin", "sbin/cibadmin"),
        ('fence-peer "PATH=OURS:$PATH crm-fence-peer.sh";', "sbin", ""),
        ('fence-peer "crm-fence-peer.sh";', "bin sbin", ""),
        ('# fence-peer "crm-fence-peer.sh";', "sbin", ""),
    ],
)
def test_handlers_must_find_the_commands_of_this_cluster(tmp_path: Path, line: str, path: str, wrong: str) -> None:
    for name in ("sbin", "bin", "commands", "drbd.d"):
        (tmp_path / name).mkdir()
    for name in ("sbin", "bin"):
        (tmp_path / name / "cibadmin").touch(0o755)
    ours = tmp_path / "commands"
    (ours / "cibadmin").symlink_to(tmp_path / "bin/cibadmin")
    (tmp_path / "drbd.conf").write_text('include "drbd.d/*.res"; include "drbd.conf"; include "missing";')
    (tmp_path / "drbd.d/r0.res").write_text(f"resource r0 {{ handlers {{\n{line.replace('OURS', str(ours))}\n}} }}")
    found = drbd_handlers.problems(
        ours, tmp_path / "drbd.conf", ":".join(f"{tmp_path}/{each}" for each in path.split())
    )
    assert [wrong in each for each in found] == [True] * bool(wrong)
