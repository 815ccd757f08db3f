"""Converts the cluster's own values to the messages of cluster.proto."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from crm.admin.verbs.tickets import Ticket
from crm.api.proto import cluster_pb2 as pb
from crm.core.events import words
from crm.health.status.model import ClusterStatus, Failure, ResourceStatus


def status(found: ClusterStatus, tickets: Sequence[Ticket]) -> pb.Status:
    return pb.Status(
        cluster=found.name,
        node=found.here,
        dc=found.dc,
        quorate=found.quorate,
        quorum_reason=found.quorum_reason,
        activity=found.activity,
        version=found.version,
        health=found.verdict.health,
        findings=[pb.Finding(**each.to_json()) for each in found.verdict.findings],
        notices=[pb.Notice(level=each.level, text=each.text, hint=each.hint) for each in found.notices],
        nodes=[pb.Node(name=each.name, id=each.id, state=each.state, notes=each.notes) for each in found.nodes],
        resources=map(_resource, found.resources),
        failures=map(_failure, found.failures),
        tickets=[pb.Ticket(id=each.id, granted=each.granted, standby=each.standby) for each in tickets],
    )


def _resource(found: ResourceStatus) -> pb.Resource:
    return pb.Resource(
        id=found.id,
        kind=found.kind,
        agent=found.agent,
        state=found.state,
        nodes=found.nodes,
        flags=found.flags,
        reason=found.reason,
        members=map(_resource, found.children),
    )


def _failure(found: Failure) -> pb.Failure:
    return pb.Failure(
        resource=found.resource,
        node=found.node,
        operation=found.operation,
        rc=found.rc,
        text=found.text,
        reason=found.reason,
        time_ms=found.when * 1000,
    )


def event(record: Mapping[str, Any]) -> pb.Event:
    return pb.Event(
        node=str(record.get("node", "")),
        number=int(record.get("seq", 0)),
        time_ms=int(record.get("time_ms", 0)),
        kind=str(record.get("event", "")),
        cause=str(record.get("cause") or ""),
        text=words.sentence(record),
        level=words.level(record),
        record=json.dumps(record, ensure_ascii=False),
    )
