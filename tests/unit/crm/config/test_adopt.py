"""A vigil.toml adopts the timers, links and addresses of another node's file, and nothing else."""

import itertools
import random

import pytest

from crm import config
from crm.config.adopt import adopt

HEAD = '# our cluster\n[cluster]\nname = "web"\n\n[node]\nname = "{name}"  # this one\n'
NODES = '[[nodes]]\nname = "n1"\nid = 1\naddresses = ["10.0.0.1"]\n\n[[nodes]]\nname = "n2"\nid = 2\naddresses = [\n  "10.0.0.2",\n]\n'
TIMERS = "[timers]\n# as agreed with the network team\ndeadtime_ms = 4000\n"
LINKS = "[[links]]\nport = 5500\n"
REST = "# who decides\n[quorum]\npolicy = 'majority'\n\n[paths]\nlog_level = 'debug'\n"


def file(name: str, *tables: str) -> str:
    return "\n".join((HEAD.format(name=name), *tables))


def test_timers_links_and_addresses_are_taken_with_their_comments() -> None:
    own = file("n2", NODES, REST)
    given = file("n1", NODES.replace("10.0.0.2", "10.1.0.2"), LINKS, TIMERS, REST.replace("debug", "info"))
    changed = adopt(own, given)
    assert changed == file("n2", NODES.replace("10.0.0.2", "10.1.0.2"), REST, TIMERS, LINKS)
    assert adopt(changed, given) == changed
    assert adopt(given, own).count("[timers]") == 0, "a setting that the other file omits returns to its default"


def test_values_derived_from_the_timers_may_change_with_them() -> None:
    own, given = file("n2", NODES, TIMERS, REST), file("n1", NODES, "[timers]\nfailover_ms = 3000\n", REST)
    assert config.loads(adopt(own, given)).watchdog.timeout_ms == 5000


@pytest.mark.parametrize("seed", range(12))
def test_the_order_of_the_tables_does_not_change_the_result(seed: int) -> None:
    rng = random.Random(seed)
    orders = list(itertools.permutations((NODES, REST, TIMERS, LINKS)))
    own, given = file("n2", *rng.choice(orders)), file("n1", *rng.choice(orders)).replace("4000", "9000")
    changed = config.loads(adopt(own.replace("5500", "5600"), given))
    assert changed.timers.deadtime_ms == 9000
    assert changed.links[0].port == 5500
    assert (changed.node.name, changed.paths.log_level) == ("n2", "debug")


@pytest.mark.parametrize(
    ("given", "says"),
    [
        (file("n1", NODES.replace('name = "n2"', 'name = "n3"'), REST), "crm cluster add, remove, rename"),
        (file("n1", NODES, "[timers]\ndeadtime_ms = 1\n"), "timers.deadtime_ms"),
        (file("n1", "nodes = 1"), "nodes"),
    ],
)
def test_a_file_that_cannot_be_adopted_is_refused(given: str, says: str) -> None:
    with pytest.raises(config.ConfigError, match=says):
        adopt(file("n2", NODES, REST), given)
