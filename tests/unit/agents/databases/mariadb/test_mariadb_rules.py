"""The parts of ocf:vigil:MariaDB that need no server."""

import random
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest

from agents.common.formats.replication_record import ReplicationRecord
from agents.databases.mariadb import facts, gtids, semisync
from agents.databases.mariadb.backup_channel import BackupChannel
from agents.databases.mariadb.facts import Life, Pulse
from agents.keeper import rules
from agents.keeper.facts import NOWHERE
from agents.keeper.rules import Do, Knowledge, Mode, Store, WaitFor


class Model:
    """A primary that acknowledges at the first confirmation, and standbys that obey late."""

    def __init__(self, seed):
        self.dice, self.mode = random.Random(seed), Mode.STRICT if seed % 2 else Mode.SYNC
        self.has = dict.fromkeys("bcd"[: 1 + seed % 3], 0)
        self.record, self.waited = ReplicationRecord("x", 1, 1, "a", (), True), WaitFor(())
        self.fit, self.confirming, self.invited = set(self.has), set(), ()
        self.acknowledged, self.mark, self.waits, self.agreed = 0, None, self.mode is Mode.STRICT, True

    def commit(self, node):
        if node in self.confirming or not self.waits:
            self.acknowledged += 1
        if node in self.confirming:
            self.catch_up(node)

    def catch_up(self, node):
        self.has[node] = self.acknowledged

    def obey(self, node):
        pulse = Pulse(invited=self.invited, starving=self.mode is Mode.STRICT and not self.invited)
        self.confirming = self.confirming | {node} if pulse.invites(node) else self.confirming - {node}

    def flap(self, node):
        self.fit = self.fit - {node} if self.dice.random() < 0.3 else self.fit | {node}

    def lead(self, _, failures=0.1):
        known = Knowledge(self.record, NOWHERE, True, self.agreed, None, frozenset())
        fit = {node: self.has[node] for node in self.fit}
        for step in semisync.lead(known, self.mode, self.waited, self.invited, fit, self.mark):
            if isinstance(step, Store):
                self.record, self.agreed = step.record, self.dice.random() >= failures
                if not self.agreed:
                    return
                if not self.record.standbys and self.mode is Mode.SYNC:
                    self.waits, self.mark = False, None
            elif step is not Do.MARK:
                self.waited, self.mark = step, None
            elif self.invited and self.confirming == {*self.invited}:
                self.waits, self.mark = True, self.acknowledged
        if (invited := semisync.invited(self.record, self.waited)) != self.invited:
            self.invited, self.mark = invited, None

    def is_safe(self):
        for _ in range(600):
            act = self.dice.choice((self.commit, self.catch_up, self.obey, self.flap, self.lead, self.lead))
            act(self.dice.choice(sorted(self.has)))
            if sum(self.has[node] < self.acknowledged for node in self.record.standbys) > self.record.slack:
                return False
        return True


def test_no_more_standbys_lack_a_commit_than_the_record_admits_and_all_join_in_the_end():
    for seed in range(90):
        model = Model(seed)
        assert model.is_safe(), seed
        model.fit = set(sorted(model.has)[: 1 + seed % 5])
        for node in [*model.has] * 12:
            model.catch_up(node)
            model.obey(node)
            model.lead(node, failures=0)
        assert ({*model.record.standbys}, model.record.slack) == (model.fit, len(model.fit) - 1), seed


def test_the_model_finds_the_loss_if_a_newcomer_counts_as_in_postgresql(monkeypatch):
    def lead(known, mode, waited, _, fit, mark):
        return rules.lead(known, mode, waited.names, fit, mark, slack=waited.slack, quorum=1)

    monkeypatch.setattr(semisync, "lead", lead)
    assert not all(Model(seed).is_safe() for seed in range(90))


@pytest.mark.parametrize(
    ("state", "extra"),
    [
        ("0-1-10", ""),
        ("0-1-11", "0-1-11"),
        ("0-9-3,0-1-10,0-2-99", ""),
        ("0-1-11,0-2-12", "0-1-11"),
        ("0-1-10,0-5-11", "0-5-11"),
        ("0-1-10,7-1-1", "7-1-1"),
    ],
)
def test_transactions_beyond_the_history_of_the_primary_are_found(state, extra):
    own = gtids.parse(state)
    assert gtids.text_of(gtids.beyond(gtids.newest(own), own, gtids.parse("0-1-10,0-2-20"), 2)) == extra


@pytest.mark.parametrize("seed", range(20))
def test_texts_are_read_back_and_a_torn_one_promises_nothing(seed):
    dice = random.Random(seed)
    state = tuple(gtids.Gtid(*map(dice.getrandbits, (32, 32, 64))) for _ in range(seed % 4))
    assert gtids.parse(gtids.text_of(state)) == state
    for value in (
        Life(seed, sealed=seed, threads=(1, seed)),
        Pulse(seed, history=gtids.text_of(state), invited=("ä",)),
    ):
        text, kind = facts.text_of(value), type(value)
        assert (facts.parse(kind, text), facts.parse(kind, text[: dice.randrange(len(text))])) == (value, kind())


def test_a_copy_goes_only_to_a_keeper_with_the_same_secret():
    def fetch(secret):
        ours, theirs = socket.socketpair()
        with ours, theirs, ThreadPoolExecutor(1) as donor:
            donor.submit(lambda: BackupChannel(theirs, "right", donor=True).send(b"rows"))
            return BackupChannel(ours, secret, donor=False).receive()

    assert fetch("right") == b"rows"
    with pytest.raises(ConnectionError, match="another password"):
        fetch("wrong")
