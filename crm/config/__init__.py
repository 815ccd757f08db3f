"""Read, check and write `vigil.toml`, the only configuration file of a node. Read `loading` first.

    load(path)               -> Config, or ConfigError with *every* problem: file, line, key, what was expected
    config.to_resolved_json() -> the text of RUN_DIR/resolved.json, which the daemons read (no pydantic needed there)
    render(config)           -> a commented vigil.toml that loads to the same Config

The file is the same on all nodes, except for `[node] name`. This key may be left out if the node has the host's name.
Two passes find the problems: pydantic checks every section for itself (types, ranges, unknown keys), then `check`
compares the values with each other. An invalid section does not prevent the check of the others.

As a command: `python -m crm.config check FILE` and `python -m crm.config resolve FILE --output OUT`.

    model                        the values of a configuration
    sections                     checks of single values
    check                        checks of values with each other
    timers, quorum, tiebreakers  values that follow from others
    places                       the lines of a file's keys, for its problems
    document                     changes a file, for `edit`, `adopt` and `tables`
    resolved                     keeps the checked form, so that the next start needs no check
    certificates, credentials    the certificates that follow from the cluster's key
    releases                     the release that first knew each feature
"""

# The daemons use other modules of this package, and do without pydantic.
lazy from crm.config.addresses import parse_endpoint
lazy from crm.config.loading import example, for_node, load, loads
lazy from crm.config.model import (
    DEFAULT_DEADTIME_MS,
    DEFAULT_METRICS_PORT,
    DEFAULT_PORT,
    MAX_LINKS,
    MAX_NODES,
    Agents,
    Alerts,
    Api,
    Config,
    Endpoint,
    Events,
    Link,
    Metrics,
    NodeEntry,
    Paths,
    Quorum,
    TieBreaker,
    Timers,
    Watchdog,
)
lazy from crm.config.problems import ConfigError, Problem
lazy from crm.config.rendering import render
lazy from crm.config.sections import all_keys
lazy from crm.config.tiebreakers import QDISK_EXTRA, QDISK_TKO

__all__ = [
    "DEFAULT_DEADTIME_MS",
    "DEFAULT_METRICS_PORT",
    "DEFAULT_PORT",
    "MAX_LINKS",
    "MAX_NODES",
    "QDISK_EXTRA",
    "QDISK_TKO",
    "Agents",
    "Api",
    "Config",
    "ConfigError",
    "Endpoint",
    "Events",
    "Link",
    "Alerts",
    "Metrics",
    "NodeEntry",
    "Paths",
    "Problem",
    "Quorum",
    "TieBreaker",
    "Timers",
    "Watchdog",
    "all_keys",
    "example",
    "for_node",
    "load",
    "loads",
    "parse_endpoint",
    "render",
]
