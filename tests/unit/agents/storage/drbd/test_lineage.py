"""A copy that may have gone back in time does not count, and an ordinary reboot costs nothing."""

import itertools
from dataclasses import asdict, replace

import pytest

from agents.storage.drbd.lineage import Disk, Fate, Side, judge

OLD, NEW = 0xA0, 0xB0
SERVING = Side(Disk(NEW, [OLD], may_be_source=True), is_primary=True)


def stopped(commit, generation=OLD, *, was_primary=False, **facts):
    disk = Disk(generation, [OLD] * (generation == NEW), commit, was_primary, f"{generation} {commit}")
    return Side(disk, arrived=disk.fingerprint, **facts)


def fates(one, other):
    return judge(one, other), judge(other, one)


def test_a_copy_that_returns_as_it_has_left_is_trusted():
    spare = stopped(70)
    assert fates(spare, replace(SERVING, peer_left=spare.arrived)) == (Fate.TRUSTED, Fate.TRUSTED)


@pytest.mark.parametrize("left", ["", stopped(70).arrived], ids=["crash", "snapshot before a reboot"])
def test_any_other_copy_is_compared_with_the_one_that_serves(left):
    assert fates(stopped(50), replace(SERVING, peer_left=left)) == (Fate.COMPARE, Fate.TRUSTED)


def test_after_a_power_cut_of_both_nodes_equal_copies_prove_each_other():
    assert fates(stopped(70, was_primary=True), stopped(70)) == (Fate.TRUSTED, Fate.TRUSTED)


@pytest.mark.parametrize(("older", "newer"), [(50, 70), (69, 70), (2**32 - 3, 4)])
def test_an_older_copy_never_overwrites_a_newer_one(older, newer):
    assert fates(stopped(older, was_primary=True), stopped(newer)) == (Fate.COPY, Fate.TRUSTED)
    of_spare = Fate.COMPARE if older == newer - 1 else Fate.COPY
    assert fates(stopped(older), stopped(newer, was_primary=True)) == (of_spare, Fate.TRUSTED)


def test_the_copy_that_has_gone_on_alone_counts_although_it_has_crashed():
    assert fates(stopped(50), stopped(70, NEW, was_primary=True)) == (Fate.COMPARE, Fate.TRUSTED)


def test_a_copy_without_a_sound_file_system_is_not_the_newer_one():
    assert fates(stopped(70, was_primary=True), stopped(None)) == (Fate.TRUSTED, Fate.TRUSTED)


def test_a_doubted_copy_wins_only_if_it_is_clearly_newer():
    assert judge(stopped(69, was_primary=True), stopped(70, is_doubted=True)) is Fate.TRUSTED
    assert judge(stopped(60, was_primary=True), stopped(70, is_doubted=True)) is Fate.COPY


@pytest.mark.parametrize(("commit", "fate"), [(50, Fate.COMPARE), (51, Fate.SPLIT), (90, Fate.SPLIT)])
def test_writes_that_a_lone_survivor_lacked_are_not_discarded(commit, fate):
    assert judge(stopped(commit, was_primary=True), replace(SERVING, fork=stopped(50).disk)) is fate


def test_one_copy_may_always_serve_and_at_most_one_is_replaced():
    sides = [
        replace(stopped(commit, generation, was_primary=was_primary), is_doubted=is_doubted)
        for commit, generation in itertools.product((None, 50, 51, 70), (OLD, NEW, 0xC0))
        for was_primary, is_doubted in itertools.product((False, True), repeat=2)
    ]
    for one, other in itertools.product(sides, repeat=2):
        found = fates(one, other)
        assert Fate.TRUSTED in found
        if not (one.is_doubted and other.is_doubted) and Fate.COPY not in found:
            assert any(
                fate is Fate.TRUSTED and not side.is_doubted for fate, side in zip(found, (one, other), strict=True)
            )


def test_the_facts_of_a_newer_node_are_read():
    side = replace(SERVING, fork=stopped(50).disk)
    assert Side.of({**asdict(side), "later": 1, "disk": {**asdict(side.disk), "later": 1}}) == side
