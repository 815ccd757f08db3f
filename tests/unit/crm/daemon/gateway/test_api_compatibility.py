"""A client of any release works with the current server.

`released/VERSION.json` holds the cluster.proto of that release, and a conversation between its client and a server. The
current proto must contain all of the old one. The current server must answer the old client's bytes with everything
that this client relies on when it reads them with its own proto. Texts for people may change.

For a new release:  python tests/unit/crm/daemon/gateway/test_api_compatibility.py VERSION
"""

import json
import re
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from gateway_standin import Node
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

from crm.api.proto import cluster_pb2 as pb
from crm.client.connection import credentials, open_channel

FOLDER = Path(__file__).parent / "released"
RELEASES = sorted(path.stem for path in FOLDER.glob("*.json"))
WORDS = {"notices", "reason", "quorumReason", "text", "hint", "record", "version"}
"""Fields with texts for people, and a counter of changes."""
CONVERSATION: list[tuple[str, dict[str, Any]]] = [
    ("GetStatus", {}),
    ("ActOnResource", {"resource": "web", "action": "RESOURCE_ACTION_STOP"}),
    ("ActOnResource", {"resource": "web", "action": "RESOURCE_ACTION_MOVE", "node": "n2"}),
    ("GetConfiguration", {"scope": "constraints"}),
    ("ActOnResource", {"resource": "web", "action": "RESOURCE_ACTION_CLEAR"}),
    ("ActOnNode", {"node": "n2", "action": "NODE_ACTION_STANDBY"}),
    ("ActOnTicket", {"ticket": "site", "action": "TICKET_ACTION_GRANT"}),
    ("ActOnTicket", {"ticket": "site", "action": "TICKET_ACTION_STANDBY"}),
    (
        "ChangeConfiguration",
        {"operation": "create", "scope": "resources", "xml": '<primitive id="db" class="lsb" type="x"/>'},
    ),
    ("ListEvents", {"lastMs": "60000", "limit": 5}),
    ("Wait", {"timeoutMs": "5000"}),
    ("WatchStatus", {}),
]


class OldClient:
    """A client that knows only the proto of its own release."""

    def __init__(self, proto: descriptor_pb2.FileDescriptorProto) -> None:
        pool = descriptor_pool.DescriptorPool()
        self._service = pool.AddSerializedFile(proto.SerializeToString()).services_by_name["Cluster"]

    def talk(self, folder: Path, conversation: list[tuple[str, dict[str, Any]]]) -> Iterator[dict[str, Any]]:
        with Node(folder) as node:
            channel, _ = open_channel([node.host], credentials(node.user("alice")))
            with channel:
                for name, given in conversation:
                    method = self._service.methods_by_name[name]
                    asked = json_format.ParseDict(given, message_factory.GetMessageClass(method.input_type)())
                    kind = channel.unary_stream if method.server_streaming else channel.unary_unary
                    answer = kind(f"/vigil.v1.Cluster/{name}", None, None)(asked.SerializeToString(), timeout=30)
                    data = next(iter(answer)) if method.server_streaming else answer
                    yield json_format.MessageToDict(
                        message_factory.GetMessageClass(method.output_type).FromString(data)
                    )


def released(version: str) -> tuple[descriptor_pb2.FileDescriptorProto, list[Any]]:
    found = json.loads((FOLDER / f"{version}.json").read_text(encoding="utf-8"))
    return json_format.ParseDict(found["proto"], descriptor_pb2.FileDescriptorProto()), found["conversation"]


def described(proto: descriptor_pb2.FileDescriptorProto) -> dict[str, str]:
    """Return the parts of a proto that must not change, by name: fields, values and methods."""
    found = {}
    messages = [(each.name, each) for each in proto.message_type]
    for name, message in messages:
        messages += [(f"{name}.{each.name}", each) for each in message.nested_type]
        for field in message.field:
            found[f"{name}.{field.name}"] = f"{field.number} {field.type} {field.label} {field.type_name}"
    for enum in proto.enum_type:
        found.update({f"{enum.name}.{value.name}": str(value.number) for value in enum.value})
    for method in proto.service[0].method:
        streams = f"{method.client_streaming} {method.server_streaming}"
        found[f"rpc {method.name}"] = f"{method.input_type} {method.output_type} {streams}"
    return found


def today() -> descriptor_pb2.FileDescriptorProto:
    proto = descriptor_pb2.FileDescriptorProto()
    pb.DESCRIPTOR.CopyToProto(proto)
    return proto


def relied_on(answer: Any) -> Any:
    """Return the answer without texts for people and without new fields."""
    if isinstance(answer, dict):
        return {name: relied_on(value) for name, value in answer.items() if name not in WORDS}
    return [relied_on(each) for each in answer] if isinstance(answer, list) else answer


def upgraded(asked: dict[str, Any]) -> dict[str, Any]:
    """Return a request after the upgrade step of 0.7.0: a program that relies on a move's constraint says `forever`."""
    return {"lifetime": "forever", **asked} if asked.get("action") == "RESOURCE_ACTION_MOVE" else asked


def test_there_is_a_release_to_compare_with() -> None:
    assert RELEASES


@pytest.mark.parametrize("version", RELEASES)
def test_nothing_of_a_released_proto_is_changed_or_gone(version: str) -> None:
    now, then = described(today()), described(released(version)[0])
    assert {name: now.get(name) for name in then} == then


@pytest.mark.parametrize("version", RELEASES)
def test_an_old_client_gets_the_recorded_answers(version: str, tmp_path: Path) -> None:
    proto, recorded = released(version)
    answers = OldClient(proto).talk(tmp_path, [(each["method"], upgraded(each["asked"])) for each in recorded])
    for each, answer in zip(recorded, answers, strict=True):
        assert relied_on(answer) == relied_on(each["answer"]), each["method"]


def test_additions_of_a_later_server_do_not_disturb_this_client() -> None:
    later = pb.Resource(id="web", state="Hibernating").SerializeToString() + b"\xfa\x3e\x03new"  # field 1007, a text
    assert (found := pb.Resource.FromString(later)).id == "web"
    assert found.state == "Hibernating"


def test_the_generated_code_is_that_of_the_proto_file() -> None:
    text = (Path(pb.__file__).parent / "cluster.proto").read_text(encoding="utf-8")
    numbered = re.findall(r"^  (?:repeated )?[\w.]+ (\w+) = (\d+);", text, re.MULTILINE)
    proto = today()
    assert numbered == [(each.name, str(each.number)) for message in proto.message_type for each in message.field]
    assert re.findall(r"^  rpc (\w+)", text, re.MULTILINE) == [each.name for each in proto.service[0].method]


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(dir="/tmp") as own:
        answered = OldClient(today()).talk(Path(own), CONVERSATION)
        told = [
            {"method": name, "asked": given, "answer": answer}
            for (name, given), answer in zip(CONVERSATION, answered, strict=True)
        ]
    FOLDER.mkdir(exist_ok=True)
    file = FOLDER / f"{sys.argv[1]}.json"
    file.write_text(json.dumps({"proto": json_format.MessageToDict(today()), "conversation": told}, indent=1) + "\n")
