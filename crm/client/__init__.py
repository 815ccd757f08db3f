"""Control a Vigil cluster from Python programs on any machine. See docs/guide/secrets.md.

Read `cluster` first.

    from crm.client import Cluster

    with Cluster("n1,n2") as cluster:
        for resource in cluster.status().resources:
            print(resource.id, resource.state, *resource.nodes)

The results are messages of crm/api/proto/cluster.proto. A client of this version works with every later server.
"""

from agents.common.ipc.errors import ApiError
from crm.api.proto.cluster_pb2 import Configuration, Event, Node, Resource, Status, Ticket
from crm.client.cluster import Cluster

__all__ = ["ApiError", "Cluster", "Configuration", "Event", "Node", "Resource", "Status", "Ticket"]
