"""`crm ra test` finds mistakes that published agents have had, and says what each would do in a cluster."""

import pytest
from planted_agents import ROLES, faults

pytestmark = [pytest.mark.needs("namespaces")]

LATE = {"launch": """setsid sh -c "sleep 1; echo \\$\\$ >$P; exec $OCF_RESKEY_program 600" """, "note": ":"}
"""A service that writes its pid file when it is ready."""
MISTAKES = {
    "wrong interpreter": ("meta-data", {"interpreter": "/usr/bin/no-such-shell"}),
    "stop fails on a stale pid file": ("stop-killed", {"before_stop": "[ ! -e $P ] || exists || exit 1"}),
    "a reused process id is believed": ("stale-pid", {"ours": "exists"}),
    "stop needs the program": ("missing-program", {"before_stop": "has $OCF_RESKEY_program"}),
    "stop needs the settings": ("stop-without-config", {"before_stop": "has $OCF_RESKEY_config"}),
    "probe needs a shared file": ("probe-without-config", {"before_monitor": "has $OCF_RESKEY_config"}),
    "stop does not wait": ("stop-waits", {"end": "kill $pid; kill -CONT $pid"}),
    "stop fails after a crash of the primary": ("primary-crash", {**ROLES, "before_stop": "[ ! -e $ROLE ] || exit 1"}),
    "monitor answers 6 after a crash": ("crash-code", {"before_monitor": "[ ! -e $P ] || ours || exit 6"}),
    "only start sets a score": ("score-renewed", {**ROLES, "renew": ":"}),
    "the folder in run is not made": ("empty-run", {"prepare": ":"}),
    "stop kills by name": ("namesake", {"end": "pkill -9 -x shopd; gone"}),
    # The comments name reports in the repositories of ClusterLabs on GitHub.
    # resource-agents 128
    "monitor passes on the code of grep": ("monitor-stopped", {"stopped": "{ echo | grep -q shopd; exit; }"}),
    "another check level is refused": ("other-level", {"renew": "[ ${OCF_CHECK_LEVEL:-0} = 0 ] || exit 6"}),
    # resource-agents 26
    "an exit code is not defined": ("monitor-running", {"renew": "[ -e $ROLE ] && exit 8; exit $OCF_RUNNING"}),
    # resource-agents 600
    "start gives up on a service that is not ready": ("start", {**LATE, "wait": "ours || exit 1"}),
    # resource-agents 682
    "a function is missing after a crash": (
        "commands",
        {"stopped": "{ [ ! -e $P ] || ocf_exit_reason gone; exit 7; }"},
    ),
    # pacemaker-1.0 2
    "start returns before the pid file exists": ("monitor-running", {**LATE, "wait": ":"}),
    # resource-agents 1562
    "a login message is in the pid file": ("left", {"note": "{ echo Welcome; echo $!; } >$P", "wait": ":"}),
}


@pytest.mark.extended
def test_the_right_agent_has_no_fault(tmp_path):
    assert faults(tmp_path, **ROLES) == {}


@pytest.mark.extended
@pytest.mark.parametrize("mistake", MISTAKES)
def test_a_mistake_is_reported_with_its_effect_and_its_repair(tmp_path, mistake):
    rule, parts = MISTAKES[mistake]
    found = faults(tmp_path, **parts)
    assert rule in found
    assert all(each["effect"] and each["mend"] for each in found.values() if each["verdict"] != "skipped")


def test_several_mistakes_are_found_in_one_run(tmp_path):
    rules = {"stop-waits", "primary-crash", "crash-code", "score-renewed", "empty-run"}
    parts = {name: text for rule, each in MISTAKES.values() if rule in rules for name, text in each.items()}
    assert faults(tmp_path, **parts).keys() >= rules


def test_a_service_that_outlives_its_failed_start_and_the_stop_is_reported(tmp_path):
    assert faults(tmp_path, note=":", wait="exit 1").keys() >= {"start", "left"}
