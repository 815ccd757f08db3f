<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" admin_epoch="0" epoch="5" num_updates="0" have-quorum="1" dc-uuid="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith-enabled" value="true"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="n1">
        <instance_attributes id="nodes-1">
          <nvpair id="nodes-1-site" name="site" value="east"/>
        </instance_attributes>
        <utilization id="nodes-1-utilization">
          <nvpair id="nodes-1-utilization-cpu" name="cpu" value="4"/>
        </utilization>
      </node>
      <node id="2" uname="DB2"/>
    </nodes>
    <resources>
      <template id="like" class="ocf" provider="pacemaker" type="Dummy">
        <instance_attributes id="like-params">
          <nvpair id="like-params-fake" name="fake" value="shared"/>
        </instance_attributes>
      </template>
      <primitive id="power" class="stonith" type="fence_dummy"/>
      <primitive id="web" class="ocf" provider="pacemaker" type="Dummy">
        <instance_attributes id="web-instance_attributes">
          <nvpair id="web-instance_attributes-fake" name="fake" value="x"/>
        </instance_attributes>
        <operations>
          <op id="web-monitor" name="monitor" interval="10s"/>
        </operations>
      </primitive>
      <group id="mail">
        <primitive id="disk" class="ocf" provider="pacemaker" type="Dummy"/>
        <primitive id="smtp" class="ocf" provider="pacemaker" type="Dummy">
          <meta_attributes id="smtp-meta_attributes">
            <nvpair id="smtp-meta_attributes-target-role" name="target-role" value="Started"/>
            <nvpair id="smtp-meta_attributes-priority" name="priority" value="3"/>
          </meta_attributes>
        </primitive>
      </group>
      <clone id="dbs">
        <meta_attributes id="dbs-meta_attributes">
          <nvpair id="dbs-meta_attributes-promotable" name="promotable" value="true"/>
        </meta_attributes>
        <primitive id="db" class="ocf" provider="pacemaker" type="Stateful">
          <meta_attributes id="db-meta_attributes">
            <nvpair id="db-meta_attributes-is-managed" name="is-managed" value="true"/>
          </meta_attributes>
        </primitive>
      </clone>
      <primitive id="off" class="ocf" provider="pacemaker" type="Dummy">
        <meta_attributes id="off-meta_attributes">
          <nvpair id="off-meta_attributes-target-role" name="target-role" value="Stopped"/>
        </meta_attributes>
      </primitive>
      <primitive id="copy" template="like" description="A copy"/>
      <primitive id="vm" class="ocf" provider="pacemaker" type="Dummy">
        <meta_attributes id="vm-meta_attributes">
          <nvpair id="vm-meta_attributes-remote-node" name="remote-node" value="Guest1"/>
        </meta_attributes>
      </primitive>
      <primitive id="Far" class="ocf" provider="pacemaker" type="remote"/>
      <clone id="stacks">
        <meta_attributes id="stacks-meta_attributes">
          <nvpair id="stacks-meta_attributes-clone-max" name="clone-max" value="2"/>
        </meta_attributes>
        <group id="stack">
          <primitive id="lock" class="ocf" provider="pacemaker" type="Dummy"/>
          <primitive id="files" class="ocf" provider="pacemaker" type="Dummy"/>
        </group>
      </clone>
      <clone id="workers">
        <meta_attributes id="workers-meta_attributes">
          <nvpair id="workers-meta_attributes-clone-max" name="clone-max" value="2"/>
          <nvpair id="workers-meta_attributes-globally-unique" name="globally-unique" value="true"/>
        </meta_attributes>
        <primitive id="worker" class="ocf" provider="pacemaker" type="Dummy"/>
      </clone>
      <bundle id="box">
        <podman image="box:1" replicas="2"/>
        <network ip-range-start="192.0.2.10"/>
        <primitive id="app" class="ocf" provider="pacemaker" type="Dummy"/>
      </bundle>
    </resources>
    <constraints>
      <rsc_location id="web-on-n1" rsc="web" node="n1" score="100"/>
      <rsc_colocation id="mail-with-web" rsc="mail" with-rsc="web" score="INFINITY"/>
      <rsc_ticket id="off-needs-T" rsc="off" ticket="T" loss-policy="stop"/>
      <rsc_location id="not-there" rsc="copy" node="DB2" score="-INFINITY"/>
      <rsc_location id="in-the-east" rsc="smtp">
        <rule id="in-the-east-rule" score="7">
          <expression id="is-east" attribute="site" operation="eq" value="east"/>
        </rule>
      </rsc_location>
      <rsc_colocation id="web-with-dbs" rsc="web" with-rsc="dbs" with-rsc-role="Promoted" score="50"/>
      <rsc_order id="dbs-then-web" first="dbs" then="web"/>
    </constraints>
    <tags>
      <tag id="front">
        <obj_ref id="web"/>
        <obj_ref id="smtp"/>
      </tag>
    </tags>
  </configuration>
  <status>
    <node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"/>
    <node_state id="2" uname="DB2" in_ccm="true" crmd="online" join="member" expected="member"/>
  </status>
</cib>
