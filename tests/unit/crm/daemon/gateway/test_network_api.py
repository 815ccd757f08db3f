"""The network API by its Python client: a real gateway, real TLS, the access control of the local API."""

import datetime
import re
import threading
from pathlib import Path

import grpc
import pytest
from gateway_standin import Node
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha import reflection_pb2, reflection_pb2_grpc

from crm.cib import xml
from crm.cib.records import certificates
from crm.cib.records.certificates import Listed
from crm.client import ApiError, Cluster
from crm.client.connection import credentials, open_channel
from crm.config.certificates import Role, server_name

ACLS = """<acls><acl_role id="r"><acl_permission id="p1" kind="read" xpath="/cib"/></acl_role>
<acl_target id="reader"><role id="r"/></acl_target></acls>"""


def test_status_names_nodes_and_resources(node: Node, alice: Path) -> None:
    with Cluster(node.host, alice) as cluster:
        status = cluster.status()
        assert (status.node, status.dc, status.quorate) == ("n1", "n1", True)
        assert [(each.name, each.state) for each in status.nodes] == [("n1", "online"), ("n2", "UNCLEAN")]
        assert [(each.id, each.agent) for each in status.resources] == [("web", "ocf:vigil:Dummy")]


def test_commands_change_the_configuration_and_record_their_user(node: Node, alice: Path) -> None:
    with Cluster(node.host, alice) as cluster:
        cluster.stop("web")
        assert 'value="Stopped"' in cluster.configuration(xpath="//nvpair[@name='target-role']").xml
        cluster.start("web")
        assert 'value="Started"' in cluster.configuration(xpath="//nvpair[@name='target-role']").xml
        cluster.move("web", "n2", lifetime="2h")
        assert 'rsc="web"' in cluster.configuration(scope="constraints").xml
        cluster.clear("web")
        assert "rsc_location" not in cluster.configuration(scope="constraints").xml
        cluster.grant("site")
        assert [(each.id, each.granted) for each in cluster.status().tickets] == [("site", True)]
        cluster.revoke("site")
        assert [(each.id, each.granted) for each in cluster.status().tickets] == [("site", False)]
        cluster.standby("n2")
        cluster.online("n2")
        cluster.wait(5)


def test_the_example_of_the_guide_runs(
    node: Node, alice: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    guide = Path(__file__).resolve().parents[5] / "docs/guide/secrets.md"
    (example,) = re.findall(r"```python\n(.*?)```", guide.read_text(), re.DOTALL)
    monkeypatch.setenv("VIGIL_CERTIFICATE", str(alice))
    exec(example.replace("n1,n2", node.host), {})
    assert capsys.readouterr().out == "web Stopped\n"
    with Cluster(node.host) as cluster:
        assert 'id="cli-prefer-web"' in cluster.configuration(scope="constraints").xml
        cluster.clear("web")


def test_refusals_have_the_codes_and_items_of_the_local_api(node: Node, alice: Path) -> None:
    with Cluster(node.host, alice) as cluster:
        with pytest.raises(ApiError, match="Resource 'nix' not found") as refused:
            cluster.start("nix")
        assert refused.value.code == "not-found"
        with pytest.raises(ApiError) as refused:
            cluster.change("create", xml='<primitive id="web" class="lsb" type="x"/>', scope="resources")
        assert refused.value.code == "exists"
        with pytest.raises(ApiError, match="no lifetime"):
            cluster.ban("web", "n1", lifetime="soon")
        with pytest.raises(ApiError, match="web is no promotable clone"):
            cluster.switchover("web", "n2", timeout_s=1)


def test_a_change_on_an_old_version_is_a_conflict(node: Node, alice: Path) -> None:
    with Cluster(node.host, alice) as cluster:
        version = cluster.configuration().version
        cluster.change("modify", xml='<node id="2" uname="n2" type="member"/>', scope="nodes", if_version=version)
        with pytest.raises(ApiError) as refused:
            cluster.change("modify", xml='<node id="2" uname="n2"/>', scope="nodes", if_version=version)
        assert refused.value.code == "conflict"


def test_watching_streams_events(node: Node, alice: Path) -> None:
    with Cluster(node.host, alice) as cluster, Cluster(node.host, alice) as other:
        other.grant("site")  # The ticket must exist, whichever tests have run before.
        other.revoke("site")
        pictures = cluster.watch_status()
        assert next(pictures).tickets[0].granted is False
        other.grant("site")
        node.happens(seq=7, event="cib", time_ms=5, node="n1")
        assert next(pictures).tickets[0].granted is True
        pictures.close()
        told = threading.Event()

        def happen() -> None:
            while not told.wait(0.02):
                node.happens(seq=8, event="frobnicated", time_ms=5000, node="n1", cause="c-1", what="it")

        thread = threading.Thread(target=happen)
        thread.start()
        try:
            event = next(cluster.watch_events())
        finally:
            told.set()
            thread.join()
        assert (event.node, event.number, event.time_ms, event.kind, event.cause) == (
            "n1",
            8,
            5000,
            "frobnicated",
            "c-1",
        )
        assert '"what": "it"' in event.record


def test_access_control_lists_hold_for_the_user_that_the_certificate_names(node: Node) -> None:
    reader, other = node.user("reader"), node.user("somebody")
    configuration = node.document.find("configuration")
    assert configuration is not None
    acls = xml.parse_fragment(ACLS)
    switch = xml.parse_fragment(
        '<cluster_property_set id="o"><nvpair id="o1" name="enable-acl" value="true"/></cluster_property_set>'
    )
    node.change(lambda: (configuration.append(acls), xml.section(node.document, "crm_config").append(switch)))
    try:
        with Cluster(node.host, reader) as cluster:
            assert cluster.status().resources
            with pytest.raises(ApiError) as refused:
                cluster.stop("web")
            assert refused.value.code == "permission-denied"
        with Cluster(node.host, other) as cluster, pytest.raises(ApiError) as refused:
            cluster.status()
        assert refused.value.code == "permission-denied"
    finally:
        node.change(lambda: (configuration.remove(acls), xml.section(node.document, "crm_config").remove(switch)))


def test_an_unlisted_user_is_refused_and_a_removed_one_is_disconnected(node: Node) -> None:
    with pytest.raises(ApiError, match="not valid any more"):
        Cluster(node.host, node.user("stranger", listed=False))
    with pytest.raises(ApiError, match="nobody is root over the network"):
        Cluster(node.host, node.user("root"))
    file = node.user("bob")
    with Cluster(node.host, file) as cluster:
        watched = cluster.watch_status()
        next(watched)
        numbers = {each.number for each in certificates.listed(node.document) if each.user == "bob"}
        node.change(lambda: certificates.take_away(node.document, numbers))
        with pytest.raises(ApiError) as refused:
            next(watched)
        assert refused.value.code == "permission-denied"
        with pytest.raises(ApiError, match="not valid any more"):
            cluster.status()


def test_another_listed_serial_number_does_not_help(node: Node) -> None:
    file = node.user("mallory", listed=False)
    entry = certificates.listed(node.document)[0]
    node.change(lambda: certificates.add(node.document, Listed("0" * 16, "mallory", entry.until), "2000-01-01"))
    with pytest.raises(ApiError, match="not valid any more"):
        Cluster(node.host, file)


@pytest.mark.parametrize("role", [Role.REMOTE, Role.MEMBER, Role.GATEWAY])
def test_only_users_are_served(node: Node, role: Role) -> None:
    file = node.user("n9", role=role)
    with pytest.raises(ApiError, match=f"certificate of a {role}, not of a user"):
        Cluster(node.host, file)
    # The server also refuses a client that skips the check of its own role.
    from crm.config.credentials import load

    with pytest.raises(ApiError):
        open_channel([node.host], load(file))


def test_a_bad_certificate_is_reported_before_anything_is_sent(node: Node, tmp_path: Path) -> None:
    with pytest.raises(ApiError, match="there is no certificate"):
        Cluster(node.host, tmp_path / "none.pem")
    old = node.user("carol", until=datetime.datetime(2020, 1, 2, tzinfo=datetime.UTC))
    with pytest.raises(ApiError, match="ended on 2020-01-02"):
        Cluster(node.host, old)
    old.chmod(0o644)
    with pytest.raises(ApiError, match="chmod 600"):
        Cluster(node.host, old)
    garbage = tmp_path / "garbage.pem"
    garbage.touch(0o600)
    garbage.write_text("BEGIN")
    with pytest.raises(ApiError, match="cannot be used"):
        Cluster(node.host, garbage)


def test_the_first_host_that_answers_is_asked(node: Node, alice: Path) -> None:
    with Cluster(f"127.0.0.1:1, {node.host}", alice) as cluster:
        assert cluster.host == node.host
    with pytest.raises(ApiError, match=r"no host answers:\n  127.0.0.1:1: .*\n  127.0.0.1:2: ") as refused:
        Cluster(["127.0.0.1:1", "127.0.0.1:2"], alice)
    assert refused.value.code == "unavailable"


def test_health_and_reflection_are_served(node: Node, alice: Path) -> None:
    channel, _ = open_channel([node.host], credentials(alice))
    with channel:
        answer = health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(service="vigil.v1.Cluster"))
        assert answer.status == health_pb2.HealthCheckResponse.SERVING
        asked = reflection_pb2.ServerReflectionRequest(file_containing_symbol="vigil.v1.Cluster")
        (told,) = reflection_pb2_grpc.ServerReflectionStub(channel).ServerReflectionInfo(iter([asked]))
        described = FileDescriptorProto.FromString(told.file_descriptor_response.file_descriptor_proto[0])
        assert described.service[0].name == "Cluster"


def test_without_a_certificate_there_is_no_conversation(node: Node, alice: Path) -> None:
    options = [("grpc.ssl_target_name_override", server_name(Role.GATEWAY))]
    tls = grpc.ssl_channel_credentials(credentials(alice).trusted)
    with grpc.secure_channel(node.host, tls, options) as channel, pytest.raises(grpc.RpcError) as refused:
        health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(), timeout=10)
    assert refused.value.code() is grpc.StatusCode.UNAVAILABLE  # type: ignore[attr-defined]


def test_a_new_key_of_the_cluster_is_in_use_at_the_next_connection(tmp_path: Path) -> None:
    with Node(tmp_path) as node:
        before = node.user("alice")
        with Cluster(node.host, before) as cluster:
            assert cluster.status().node == "n1"
        node.replace_key()
        with Cluster(node.host, node.user("alice")) as cluster:
            assert cluster.status().node == "n1"
        with pytest.raises(ApiError, match="make another certificate"):
            Cluster(node.host, before)


def test_a_wait_warns_of_a_service_that_is_down(node: Node, alice: Path) -> None:
    with Cluster(node.host, alice) as cluster:
        assert cluster.wait(5) == [], "without a history, nothing is known of the service"
        cluster.change("create", xml='<lrm id="1"/>', xpath="//node_state[@uname='n1']")
        try:
            assert [(each.code, each.element) for each in cluster.wait(5)] == [("service-down", "web")]
        finally:
            cluster.change("delete", xpath="//lrm")
