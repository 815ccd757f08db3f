"""Metrics of the cluster and of this node for Prometheus. No I/O here. Read `exposition` first."""
