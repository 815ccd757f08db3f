"""The inventory names the resources of the configuration, and follows its changes."""

import pytest
from lxml import etree

from crm.cib import xml
from crm.cib.inventory import Inventory
from crm.cib.operations import Kind, Operation
from crm.cib.replication.replica import CibReplica, GroupView, Multicast

CIB = etree.fromstring("""
<cib><configuration><resources>
 <template id="t-ip" class="ocf" provider="heartbeat" type="IPaddr2"/>
 <template id="t-remote" class="ocf" provider="pacemaker" type="remote"/>
 <template id="t-fence" class="stonith" type="fence_x"/>
 <group id="g">
  <primitive id="a" template="t-ip">
   <instance_attributes id="a-i"><nvpair id="a-ip" name="ip" value="10.0.0.9"/><nvpair id="a-n" name="nic" value="eth0"/></instance_attributes>
  </primitive>
  <primitive id="b" class="ocf" provider="vigil" type="IPaddr">
   <instance_attributes id="b-i"><nvpair id="b-ip" name="ip" value="10.0.0.8/24"/></instance_attributes>
  </primitive>
 </group>
 <primitive id="c" class="stonith" type="fence_y"><instance_attributes id="c-i"><nvpair id="c-ip" name="ip" value="10.9.9.9"/></instance_attributes></primitive>
 <primitive id="d" template="t-fence"/>
 <primitive id="r1" template="t-remote"/>
 <primitive id="vm" class="ocf" provider="heartbeat" type="VirtualDomain">
  <meta_attributes id="vm-m"><nvpair id="vm-g" name="remote-node" value="g1"/></meta_attributes>
 </primitive>
</resources></configuration></cib>
""")


def test_service_addresses_come_from_the_address_agents() -> None:
    assert Inventory.of(CIB).addresses == ("10.0.0.8", "10.0.0.9")


def test_a_primitive_has_the_agent_of_its_template() -> None:
    inventory = Inventory.of(CIB)
    assert [each.get("id") for each in inventory.fence_devices] == ["c", "d"]
    assert (inventory.remote_machines, inventory.containers) == ({"r1"}, {"g1": "vm"})
    assert inventory.remote_nodes == {"r1", "g1"}


@pytest.mark.parametrize(
    ("meta", "history"),
    [
        ({}, "p"),
        ({"globally-unique": "Yes"}, "p:"),
        ({"clone-node-max": "2"}, "p:"),
        ({"clone-node-max": "1"}, "p"),
        ({"clone-node-max": "2", "globally-unique": "false"}, "p"),
    ],
)
def test_the_instances_of_a_unique_clone_have_histories_of_their_own(meta: dict[str, str], history: str) -> None:
    pairs = "".join(f'<nvpair name="{name}" value="{value}"/>' for name, value in meta.items())
    clone = f'<clone id="c"><meta_attributes>{pairs}</meta_attributes><group id="g"><primitive id="p"/></group></clone>'
    cib = etree.fromstring(f"<cib><configuration><resources>{clone}</resources></configuration></cib>")
    assert Inventory.of(cib).histories == {history}


def test_a_replica_reads_the_resources_again_only_after_a_change_of_the_configuration() -> None:
    replica = CibReplica(1, "session", xml.empty("test"))
    replica.on_view(GroupView(1, 1, frozenset({1}), True, frozenset()))
    replica.synchronised()

    def change(number: int, scope: str, text: str) -> Inventory:
        (sent,) = replica.request(number, Operation(Kind.CREATE, xml=text, scope=scope))
        assert isinstance(sent, Multicast)
        replica.on_delivered(number, 1, sent.payload)
        return replica.inventory

    assert not replica.inventory.histories
    first = change(1, "resources", '<primitive id="a" class="ocf" provider="vigil" type="Dummy"/>')
    assert first.histories == {"a"}
    assert change(2, "status", '<node_state id="1" uname="n1"/>') is first
    assert replica.document.find("status/node_state") is not None
