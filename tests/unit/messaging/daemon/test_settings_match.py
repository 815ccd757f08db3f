"""Members whose vigil.toml differs are named, unless the difference is only a change on its way."""

from dataclasses import replace

import pytest

from crm import config as vigil_toml
from messaging.config import MessagingConfig, from_document
from messaging.daemon.settings_match import SETTLED_MS, SettingsMatch, fingerprints

NAMES = {1: "alpha", 2: "beta", 3: "gamma"}
MEMBERS = frozenset({1, 2})


def config(*names: str, this: str = "alpha", deadtime_ms: int = 5000) -> MessagingConfig:
    nodes = [(name, [f"10.0.0.{number}"]) for number, name in enumerate(names, start=1)]
    return from_document(vigil_toml.example("c", nodes, this_node=this, deadtime_ms=deadtime_ms).to_document())


def test_all_nodes_with_one_file_are_alike() -> None:
    ours = SettingsMatch(config("alpha", "beta"))
    ours.told(2, fingerprints(config("alpha", "beta", this="beta")), 0)
    assert ours.describe(MEMBERS, NAMES, SETTLED_MS) == []


@pytest.mark.parametrize(
    ("theirs", "section", "command"),
    [
        (config("alpha", "beta", "gamma", this="beta"), "[[nodes]]", "crm cluster invite NODE"),
        (config("alpha", "bravo", this="bravo"), "[[nodes]]", "crm cluster invite NODE"),
        (config("alpha", "beta", this="beta", deadtime_ms=9000), "[timers]", "crm cluster reload"),
    ],
)
def test_a_member_with_other_settings_is_named_with_the_command_that_helps(
    theirs: MessagingConfig, section: str, command: str
) -> None:
    ours = SettingsMatch(config("alpha", "beta"))
    ours.told(2, fingerprints(theirs), 0)
    assert ours.describe(MEMBERS, NAMES, SETTLED_MS - 1) == [], "it may be a change that has not reached all nodes"
    (text,) = ours.describe(MEMBERS, NAMES, SETTLED_MS)
    assert text.startswith(f"this node has another {section} in vigil.toml than beta; ")
    assert text.endswith(command)
    assert ours.describe({1}, NAMES, SETTLED_MS) == [], "it is no member any more"


def test_a_change_that_reaches_this_node_too_ends_the_difference() -> None:
    ours = SettingsMatch(config("alpha", "beta"))
    after = config("alpha", "beta", "gamma")
    ours.told(2, fingerprints(after), 0)
    ours.use(after, 500)
    assert ours.describe(MEMBERS, NAMES, 10 * SETTLED_MS) == []


def test_a_section_that_another_version_does_not_send_is_not_compared() -> None:
    ours = SettingsMatch(config("alpha", "beta"))
    told = fingerprints(config("alpha", "beta", "gamma"))
    ours.told(2, {"[quorum]": told["[quorum]"], "[later]": "0"}, 0)
    assert ours.describe(MEMBERS, NAMES, SETTLED_MS) == []


def test_a_member_without_a_known_name_is_shown_by_its_id() -> None:
    ours = SettingsMatch(config("alpha", "beta"))
    ours.told(2, fingerprints(replace(config("alpha", "beta"), nodes=())), 0)
    assert " than 2; " in ours.describe(MEMBERS, {}, SETTLED_MS)[0]


def test_many_members_with_one_difference_make_one_sentence() -> None:
    ours = SettingsMatch(config("alpha", "beta", "gamma"))
    for peer in (2, 3):
        ours.told(peer, fingerprints(config("alpha", "beta", "gamma", deadtime_ms=9000)), 0)
    (text,) = ours.describe({1, 2, 3}, NAMES, SETTLED_MS)
    assert " than beta, gamma; " in text
