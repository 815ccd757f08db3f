"""Each edit of a vigil.toml works with each form of TOML, and keeps the comments of what it does not change."""

import random
import tomllib
from itertools import pairwise

import pytest

from crm import config
from crm.config.adopt import adopt
from crm.config.edit import Add, Remove, Rename, edit
from crm.config.tables import TIE_BREAKER, WATCHDOG, with_table

SEEDS = range(60)
NODES = [{"name": f"'n{each}'", "id": each, "addresses": f'["10.0.0.{each}"]'} for each in (1, 2, 3)]
PING = {"type": "ping", "targets": ["10.0.0.254"]}


def pairs(values, prefix=""):
    return [f"{prefix}{key} = {value}" for key, value in values.items()]


def inline(values):
    return "{" + ", ".join(pairs(values)) + "}"


def written(seed, deadtime_ms=4000):
    """Return one configuration in a random form. Each header has a comment above it."""
    dice, top, blocks = random.Random(seed), [], []
    tables = {
        "cluster": {"name": '"web"'},
        "node": {"name": '"n2"'},
        "timers": {"deadtime_ms": deadtime_ms},
        "quorum": {"policy": '"majority"', "expected_votes": 3},
        "paths": {"log_level": '"debug"'},
        "watchdog": {"device": '"/dev/watchdog1"'},
    }
    for name, values in tables.items():
        form = dice.choice(("header", "header", "inline", "dotted"))
        if form == "header":
            blocks.append("\n".join([f"# about {name}", f"[{name}]", *pairs(values)]))
        else:
            top += [f"{name} = {inline(values)}"] if form == "inline" else pairs(values, f"{name}.")
    dice.shuffle(blocks)
    form = dice.choice(("together", "apart", "inline"))
    if form == "inline":
        top.append("nodes = [" + dice.choice((", ", ",\n  ")).join(map(inline, NODES)) + "]")
    else:
        place = dice.randint(0, len(blocks))
        for node in NODES:
            blocks.insert(place, "\n".join([f"# about node {node['id']}", "[[nodes]]", *pairs(node)]))
            place = dice.randint(place + 1, len(blocks)) if form == "apart" else place + 1
    return "\n\n".join(["\n".join(top), *blocks]).strip() + dice.choice(("", "\n"))


def assert_comments_stay(before, after, changed=()):
    """Each comment is still above its own header."""
    for comment, header in pairwise(before.splitlines()):
        if comment.startswith("#") and not comment.endswith(changed):
            assert f"{comment}\n{header}\n" in after


@pytest.mark.parametrize("seed", SEEDS)
def test_nodes_are_added_renamed_and_removed(seed):
    text = written(seed)
    added = edit(text, Add("n4", ("10.0.0.4",)))
    assert_comments_stay(text, added)
    assert edit(added, Add("n4", ("10.0.0.4",))) == added
    renamed = edit(added, Rename("n2", "beta"))
    assert config.loads(renamed).node.name == "beta"
    removed = edit(edit(renamed, Remove("n1")), Remove("n3"))
    assert [node.name for node in config.loads(removed).nodes] == ["beta", "n4"]
    assert config.loads(removed).quorum.expected_votes == 2
    assert_comments_stay(text, removed, changed=("node 1", "node 3"))


@pytest.mark.parametrize("seed", SEEDS)
def test_the_timers_and_addresses_of_a_file_in_another_form_are_adopted(seed):
    text, given = written(seed), written(seed + 1000, deadtime_ms=9000).replace("10.0.0.3", "10.1.0.3")
    changed = adopt(text, given)
    wanted = tomllib.loads(given)
    assert tomllib.loads(changed) == {**tomllib.loads(text), "timers": wanted["timers"], "nodes": wanted["nodes"]}
    assert_comments_stay(text, changed, changed=("timers", "node 1", "node 2", "node 3"))


@pytest.mark.parametrize("seed", SEEDS)
def test_the_watchdog_and_the_tie_breaker_are_set(seed):
    text = edit(written(seed), Remove("n3"))
    changed = with_table(text, TIE_BREAKER, {"type": "ping", "groups": [{"targets": ["10.0.0.253"]}]})
    changed = with_table(with_table(changed, TIE_BREAKER, PING), WATCHDOG, {"timeout_ms": 20000})
    expected = tomllib.loads(text)
    expected["quorum"]["tie_breaker"] = PING
    expected["watchdog"]["timeout_ms"] = 20000
    assert tomllib.loads(changed) == expected
    assert_comments_stay(text, changed, changed=("node 3",))


@pytest.mark.parametrize("separator", ["\u2028", "\x85"])
def test_only_a_line_feed_ends_a_comment(separator):
    comment = f"# one{separator}two\n"
    assert comment in with_table(comment + written(0), WATCHDOG, {"timeout_ms": 20000})


@pytest.mark.parametrize("seed", range(10))
def test_a_file_from_windows_is_edited_like_a_clean_one(seed):
    assert edit(written(seed).replace("\n", "\r\n"), Remove("n3")) == edit(written(seed), Remove("n3"))
