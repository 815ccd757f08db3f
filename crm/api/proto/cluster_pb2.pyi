from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class ResourceAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RESOURCE_ACTION_UNSPECIFIED: _ClassVar[ResourceAction]
    RESOURCE_ACTION_START: _ClassVar[ResourceAction]
    RESOURCE_ACTION_STOP: _ClassVar[ResourceAction]
    RESOURCE_ACTION_PROMOTE: _ClassVar[ResourceAction]
    RESOURCE_ACTION_DEMOTE: _ClassVar[ResourceAction]
    RESOURCE_ACTION_MOVE: _ClassVar[ResourceAction]
    RESOURCE_ACTION_BAN: _ClassVar[ResourceAction]
    RESOURCE_ACTION_CLEAR: _ClassVar[ResourceAction]
    RESOURCE_ACTION_CLEANUP: _ClassVar[ResourceAction]
    RESOURCE_ACTION_MANAGE: _ClassVar[ResourceAction]
    RESOURCE_ACTION_UNMANAGE: _ClassVar[ResourceAction]
    RESOURCE_ACTION_SWITCHOVER: _ClassVar[ResourceAction]

class NodeAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NODE_ACTION_UNSPECIFIED: _ClassVar[NodeAction]
    NODE_ACTION_STANDBY: _ClassVar[NodeAction]
    NODE_ACTION_ONLINE: _ClassVar[NodeAction]
    NODE_ACTION_MAINTENANCE: _ClassVar[NodeAction]
    NODE_ACTION_READY: _ClassVar[NodeAction]
    NODE_ACTION_FENCE_OFF: _ClassVar[NodeAction]
    NODE_ACTION_FENCE_REBOOT: _ClassVar[NodeAction]

class TicketAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    TICKET_ACTION_UNSPECIFIED: _ClassVar[TicketAction]
    TICKET_ACTION_GRANT: _ClassVar[TicketAction]
    TICKET_ACTION_REVOKE: _ClassVar[TicketAction]
    TICKET_ACTION_STANDBY: _ClassVar[TicketAction]
    TICKET_ACTION_ACTIVATE: _ClassVar[TicketAction]
RESOURCE_ACTION_UNSPECIFIED: ResourceAction
RESOURCE_ACTION_START: ResourceAction
RESOURCE_ACTION_STOP: ResourceAction
RESOURCE_ACTION_PROMOTE: ResourceAction
RESOURCE_ACTION_DEMOTE: ResourceAction
RESOURCE_ACTION_MOVE: ResourceAction
RESOURCE_ACTION_BAN: ResourceAction
RESOURCE_ACTION_CLEAR: ResourceAction
RESOURCE_ACTION_CLEANUP: ResourceAction
RESOURCE_ACTION_MANAGE: ResourceAction
RESOURCE_ACTION_UNMANAGE: ResourceAction
RESOURCE_ACTION_SWITCHOVER: ResourceAction
NODE_ACTION_UNSPECIFIED: NodeAction
NODE_ACTION_STANDBY: NodeAction
NODE_ACTION_ONLINE: NodeAction
NODE_ACTION_MAINTENANCE: NodeAction
NODE_ACTION_READY: NodeAction
NODE_ACTION_FENCE_OFF: NodeAction
NODE_ACTION_FENCE_REBOOT: NodeAction
TICKET_ACTION_UNSPECIFIED: TicketAction
TICKET_ACTION_GRANT: TicketAction
TICKET_ACTION_REVOKE: TicketAction
TICKET_ACTION_STANDBY: TicketAction
TICKET_ACTION_ACTIVATE: TicketAction

class Error(_message.Message):
    __slots__ = ("code", "message", "items")
    CODE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    code: str
    message: str
    items: _containers.RepeatedCompositeFieldContainer[ErrorItem]
    def __init__(self, code: _Optional[str] = ..., message: _Optional[str] = ..., items: _Optional[_Iterable[_Union[ErrorItem, _Mapping]]] = ...) -> None: ...

class ErrorItem(_message.Message):
    __slots__ = ("severity", "code", "element", "message", "attribute")
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    CODE_FIELD_NUMBER: _ClassVar[int]
    ELEMENT_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTE_FIELD_NUMBER: _ClassVar[int]
    severity: str
    code: str
    element: str
    message: str
    attribute: str
    def __init__(self, severity: _Optional[str] = ..., code: _Optional[str] = ..., element: _Optional[str] = ..., message: _Optional[str] = ..., attribute: _Optional[str] = ...) -> None: ...

class GetStatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class WatchStatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class Status(_message.Message):
    __slots__ = ("cluster", "node", "dc", "quorate", "quorum_reason", "activity", "version", "notices", "nodes", "resources", "failures", "tickets", "health", "findings")
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    DC_FIELD_NUMBER: _ClassVar[int]
    QUORATE_FIELD_NUMBER: _ClassVar[int]
    QUORUM_REASON_FIELD_NUMBER: _ClassVar[int]
    ACTIVITY_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    NOTICES_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    RESOURCES_FIELD_NUMBER: _ClassVar[int]
    FAILURES_FIELD_NUMBER: _ClassVar[int]
    TICKETS_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    cluster: str
    node: str
    dc: str
    quorate: bool
    quorum_reason: str
    activity: str
    version: str
    notices: _containers.RepeatedCompositeFieldContainer[Notice]
    nodes: _containers.RepeatedCompositeFieldContainer[Node]
    resources: _containers.RepeatedCompositeFieldContainer[Resource]
    failures: _containers.RepeatedCompositeFieldContainer[Failure]
    tickets: _containers.RepeatedCompositeFieldContainer[Ticket]
    health: str
    findings: _containers.RepeatedCompositeFieldContainer[Finding]
    def __init__(self, cluster: _Optional[str] = ..., node: _Optional[str] = ..., dc: _Optional[str] = ..., quorate: _Optional[bool] = ..., quorum_reason: _Optional[str] = ..., activity: _Optional[str] = ..., version: _Optional[str] = ..., notices: _Optional[_Iterable[_Union[Notice, _Mapping]]] = ..., nodes: _Optional[_Iterable[_Union[Node, _Mapping]]] = ..., resources: _Optional[_Iterable[_Union[Resource, _Mapping]]] = ..., failures: _Optional[_Iterable[_Union[Failure, _Mapping]]] = ..., tickets: _Optional[_Iterable[_Union[Ticket, _Mapping]]] = ..., health: _Optional[str] = ..., findings: _Optional[_Iterable[_Union[Finding, _Mapping]]] = ...) -> None: ...

class Finding(_message.Message):
    __slots__ = ("code", "severity", "subject", "cause", "remedy", "id", "node", "condition", "item", "impact", "accepted", "explained_by")
    CODE_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    REMEDY_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    CONDITION_FIELD_NUMBER: _ClassVar[int]
    ITEM_FIELD_NUMBER: _ClassVar[int]
    IMPACT_FIELD_NUMBER: _ClassVar[int]
    ACCEPTED_FIELD_NUMBER: _ClassVar[int]
    EXPLAINED_BY_FIELD_NUMBER: _ClassVar[int]
    code: str
    severity: str
    subject: str
    cause: str
    remedy: str
    id: str
    node: str
    condition: str
    item: str
    impact: str
    accepted: str
    explained_by: str
    def __init__(self, code: _Optional[str] = ..., severity: _Optional[str] = ..., subject: _Optional[str] = ..., cause: _Optional[str] = ..., remedy: _Optional[str] = ..., id: _Optional[str] = ..., node: _Optional[str] = ..., condition: _Optional[str] = ..., item: _Optional[str] = ..., impact: _Optional[str] = ..., accepted: _Optional[str] = ..., explained_by: _Optional[str] = ...) -> None: ...

class Notice(_message.Message):
    __slots__ = ("level", "text", "hint")
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    HINT_FIELD_NUMBER: _ClassVar[int]
    level: str
    text: str
    hint: str
    def __init__(self, level: _Optional[str] = ..., text: _Optional[str] = ..., hint: _Optional[str] = ...) -> None: ...

class Node(_message.Message):
    __slots__ = ("name", "id", "state", "notes")
    NAME_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    NOTES_FIELD_NUMBER: _ClassVar[int]
    name: str
    id: str
    state: str
    notes: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, name: _Optional[str] = ..., id: _Optional[str] = ..., state: _Optional[str] = ..., notes: _Optional[_Iterable[str]] = ...) -> None: ...

class Resource(_message.Message):
    __slots__ = ("id", "kind", "agent", "state", "nodes", "flags", "reason", "members")
    ID_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    AGENT_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    FLAGS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    id: str
    kind: str
    agent: str
    state: str
    nodes: _containers.RepeatedScalarFieldContainer[str]
    flags: _containers.RepeatedScalarFieldContainer[str]
    reason: str
    members: _containers.RepeatedCompositeFieldContainer[Resource]
    def __init__(self, id: _Optional[str] = ..., kind: _Optional[str] = ..., agent: _Optional[str] = ..., state: _Optional[str] = ..., nodes: _Optional[_Iterable[str]] = ..., flags: _Optional[_Iterable[str]] = ..., reason: _Optional[str] = ..., members: _Optional[_Iterable[_Union[Resource, _Mapping]]] = ...) -> None: ...

class Failure(_message.Message):
    __slots__ = ("resource", "node", "operation", "rc", "text", "reason", "time_ms")
    RESOURCE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OPERATION_FIELD_NUMBER: _ClassVar[int]
    RC_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    resource: str
    node: str
    operation: str
    rc: int
    text: str
    reason: str
    time_ms: int
    def __init__(self, resource: _Optional[str] = ..., node: _Optional[str] = ..., operation: _Optional[str] = ..., rc: _Optional[int] = ..., text: _Optional[str] = ..., reason: _Optional[str] = ..., time_ms: _Optional[int] = ...) -> None: ...

class Ticket(_message.Message):
    __slots__ = ("id", "granted", "standby")
    ID_FIELD_NUMBER: _ClassVar[int]
    GRANTED_FIELD_NUMBER: _ClassVar[int]
    STANDBY_FIELD_NUMBER: _ClassVar[int]
    id: str
    granted: bool
    standby: bool
    def __init__(self, id: _Optional[str] = ..., granted: _Optional[bool] = ..., standby: _Optional[bool] = ...) -> None: ...

class ListEventsRequest(_message.Message):
    __slots__ = ("cause", "last_ms", "limit")
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    LAST_MS_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    cause: str
    last_ms: int
    limit: int
    def __init__(self, cause: _Optional[str] = ..., last_ms: _Optional[int] = ..., limit: _Optional[int] = ...) -> None: ...

class ListEventsResponse(_message.Message):
    __slots__ = ("events", "missing")
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[Event]
    missing: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, events: _Optional[_Iterable[_Union[Event, _Mapping]]] = ..., missing: _Optional[_Iterable[str]] = ...) -> None: ...

class WatchEventsRequest(_message.Message):
    __slots__ = ("since",)
    SINCE_FIELD_NUMBER: _ClassVar[int]
    since: int
    def __init__(self, since: _Optional[int] = ...) -> None: ...

class Event(_message.Message):
    __slots__ = ("node", "number", "time_ms", "kind", "cause", "text", "level", "record")
    NODE_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    LEVEL_FIELD_NUMBER: _ClassVar[int]
    RECORD_FIELD_NUMBER: _ClassVar[int]
    node: str
    number: int
    time_ms: int
    kind: str
    cause: str
    text: str
    level: str
    record: str
    def __init__(self, node: _Optional[str] = ..., number: _Optional[int] = ..., time_ms: _Optional[int] = ..., kind: _Optional[str] = ..., cause: _Optional[str] = ..., text: _Optional[str] = ..., level: _Optional[str] = ..., record: _Optional[str] = ...) -> None: ...

class GetConfigurationRequest(_message.Message):
    __slots__ = ("scope", "xpath")
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    XPATH_FIELD_NUMBER: _ClassVar[int]
    scope: str
    xpath: str
    def __init__(self, scope: _Optional[str] = ..., xpath: _Optional[str] = ...) -> None: ...

class Configuration(_message.Message):
    __slots__ = ("xml", "version")
    XML_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    xml: str
    version: str
    def __init__(self, xml: _Optional[str] = ..., version: _Optional[str] = ...) -> None: ...

class ChangeConfigurationRequest(_message.Message):
    __slots__ = ("operation", "xml", "scope", "xpath", "if_version", "careful", "accept")
    OPERATION_FIELD_NUMBER: _ClassVar[int]
    XML_FIELD_NUMBER: _ClassVar[int]
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    XPATH_FIELD_NUMBER: _ClassVar[int]
    IF_VERSION_FIELD_NUMBER: _ClassVar[int]
    CAREFUL_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_FIELD_NUMBER: _ClassVar[int]
    operation: str
    xml: str
    scope: str
    xpath: str
    if_version: str
    careful: bool
    accept: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, operation: _Optional[str] = ..., xml: _Optional[str] = ..., scope: _Optional[str] = ..., xpath: _Optional[str] = ..., if_version: _Optional[str] = ..., careful: _Optional[bool] = ..., accept: _Optional[_Iterable[str]] = ...) -> None: ...

class ChangeConfigurationResponse(_message.Message):
    __slots__ = ("version", "items")
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    version: str
    items: _containers.RepeatedCompositeFieldContainer[ErrorItem]
    def __init__(self, version: _Optional[str] = ..., items: _Optional[_Iterable[_Union[ErrorItem, _Mapping]]] = ...) -> None: ...

class ActOnResourceRequest(_message.Message):
    __slots__ = ("resource", "action", "node", "lifetime", "careful", "timeout_ms", "accept")
    RESOURCE_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    LIFETIME_FIELD_NUMBER: _ClassVar[int]
    CAREFUL_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_FIELD_NUMBER: _ClassVar[int]
    resource: str
    action: ResourceAction
    node: str
    lifetime: str
    careful: bool
    timeout_ms: int
    accept: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, resource: _Optional[str] = ..., action: _Optional[_Union[ResourceAction, str]] = ..., node: _Optional[str] = ..., lifetime: _Optional[str] = ..., careful: _Optional[bool] = ..., timeout_ms: _Optional[int] = ..., accept: _Optional[_Iterable[str]] = ...) -> None: ...

class ActOnResourceResponse(_message.Message):
    __slots__ = ("items",)
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    items: _containers.RepeatedCompositeFieldContainer[ErrorItem]
    def __init__(self, items: _Optional[_Iterable[_Union[ErrorItem, _Mapping]]] = ...) -> None: ...

class ActOnNodeRequest(_message.Message):
    __slots__ = ("node", "action", "careful", "accept")
    NODE_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    CAREFUL_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_FIELD_NUMBER: _ClassVar[int]
    node: str
    action: NodeAction
    careful: bool
    accept: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, node: _Optional[str] = ..., action: _Optional[_Union[NodeAction, str]] = ..., careful: _Optional[bool] = ..., accept: _Optional[_Iterable[str]] = ...) -> None: ...

class ActOnNodeResponse(_message.Message):
    __slots__ = ("items",)
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    items: _containers.RepeatedCompositeFieldContainer[ErrorItem]
    def __init__(self, items: _Optional[_Iterable[_Union[ErrorItem, _Mapping]]] = ...) -> None: ...

class ActOnTicketRequest(_message.Message):
    __slots__ = ("ticket", "action", "accept")
    TICKET_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_FIELD_NUMBER: _ClassVar[int]
    ticket: str
    action: TicketAction
    accept: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, ticket: _Optional[str] = ..., action: _Optional[_Union[TicketAction, str]] = ..., accept: _Optional[_Iterable[str]] = ...) -> None: ...

class ActOnTicketResponse(_message.Message):
    __slots__ = ("items",)
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    items: _containers.RepeatedCompositeFieldContainer[ErrorItem]
    def __init__(self, items: _Optional[_Iterable[_Union[ErrorItem, _Mapping]]] = ...) -> None: ...

class WaitRequest(_message.Message):
    __slots__ = ("timeout_ms",)
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    timeout_ms: int
    def __init__(self, timeout_ms: _Optional[int] = ...) -> None: ...

class WaitResponse(_message.Message):
    __slots__ = ("items",)
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    items: _containers.RepeatedCompositeFieldContainer[ErrorItem]
    def __init__(self, items: _Optional[_Iterable[_Union[ErrorItem, _Mapping]]] = ...) -> None: ...

class Bytes(_message.Message):
    __slots__ = ("data",)
    DATA_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    def __init__(self, data: _Optional[bytes] = ...) -> None: ...
