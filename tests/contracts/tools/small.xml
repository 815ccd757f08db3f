<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" admin_epoch="0" epoch="5" num_updates="0" have-quorum="1" dc-uuid="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="cib-bootstrap-options-stonith-enabled" name="stonith-enabled" value="false"/>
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
    </resources>
    <constraints>
      <rsc_location id="web-on-n1" rsc="web" node="n1" score="100"/>
      <rsc_colocation id="mail-with-web" rsc="mail" with-rsc="web" score="INFINITY"/>
      <rsc_ticket id="off-needs-T" rsc="off" ticket="T" loss-policy="stop"/>
    </constraints>
  </configuration>
  <status>
    <node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"/>
    <node_state id="2" uname="DB2" in_ccm="true" crmd="online" join="member" expected="member"/>
  </status>
</cib>
