"""Options of `crm cluster init`."""

from typing import Annotated

import typer

Nodes = Annotated[list[str], typer.Option("--node", help="NAME=ADDRESS[,ADDRESS]. Repeat it for each node.")]
ClusterName = Annotated[str, typer.Option("--name", help="The cluster's name.")]
ThisNode = Annotated[str, typer.Option("--as", help="The name of this node. Default: the host name.")]

TieBreaker = Annotated[
    str, typer.Option("--tie-breaker", help="What decides an even split: none, ping, qdisk or arbiter.")
]
PingTargets = Annotated[
    list[str] | None, typer.Option("--ping", help="HOST or HOST:PORT that the ping tie-breaker asks.")
]
QuorumDisk = Annotated[str, typer.Option("--qdisk", help="The device of the quorum disk.")]
Arbiter = Annotated[str, typer.Option("--arbiter", help="HOST or HOST:PORT of vigil-arbiter.")]
ArbiterCertificate = Annotated[
    str, typer.Option("--arbiter-certificate", help="The certificate file from: vigil-arbiter add.")
]
Watchdog = Annotated[str, typer.Option("--watchdog", help="The watchdog device that resets this node.")]

Mode = Annotated[str, typer.Option("--mode", help="How heartbeats are sent: unicast, multicast or broadcast.")]
Group = Annotated[str, typer.Option("--group", help="The multicast group, or the broadcast address.")]
Port = Annotated[int | None, typer.Option("--port", help="The port for UDP and TCP.")]
DeadtimeMs = Annotated[
    int | None, typer.Option("--deadtime-ms", help="Milliseconds of silence after which a node counts as dead.")
]
FailoverMs = Annotated[
    int | None,
    typer.Option("--failover-ms", help="Milliseconds from a node's failure to the start of recovery. Sets all timers."),
]

StateDir = Annotated[str, typer.Option("--state-dir", help="Folder for data that must survive a reboot.")]
RunDir = Annotated[str, typer.Option("--run-dir", help="Folder for sockets.")]
Metrics = Annotated[
    str, typer.Option("--metrics", help="ADDRESS[:PORT] for Prometheus. Nodes that join copy it, so use 0.0.0.0.")
]
