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

TYPE_CHECKING = False
if TYPE_CHECKING:
    from crm.config.addresses import parse_endpoint
    from crm.config.loading import example, for_node, load, loads
    from crm.config.model import (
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
    from crm.config.problems import ConfigError, Problem
    from crm.config.rendering import render
    from crm.config.sections import all_keys
    from crm.config.tiebreakers import QDISK_EXTRA, QDISK_TKO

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
_HOMES = ("model", "problems", "addresses", "sections", "tiebreakers", "loading", "rendering")

if not TYPE_CHECKING:

    def __getattr__(name: str) -> object:
        """Load a name when it is first used. The daemons use other modules of this package, and do without pydantic."""
        from importlib import import_module

        homes = (import_module(f"{__name__}.{each}") for each in _HOMES if name in __all__)
        if home := next((each for each in homes if hasattr(each, name)), None):
            return getattr(home, name)
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
