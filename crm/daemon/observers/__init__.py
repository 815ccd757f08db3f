"""The parts that watch a node: event log, checks, probes, alerts and metrics. Read `assembly` first."""
