"""Services of rgmanager: references, Oracle and SAP, and attributes of an element that refers to another."""

from pathlib import Path

from crm.workflows.migration.importing import detect, write

CLUSTER = """<cluster name="c"><cman transport="udpb"/><clusternodes><clusternode name="a"/><clusternode name="b"/></clusternodes>
<rm><resources>
<orainstance name="SALES" user="oracle" home="/u01"/>
<SAPInstance InstanceName="PRD_ASCS00_sap" DIR_PROFILE="/sapmnt"/>
<script name="web" file="/etc/init.d/web"/>
</resources>
<service name="db">
<orainstance ref="SALES"><oralistener name="LSNR" home="/u01" user="oracle"/></orainstance>
<SAPInstance ref="PRD_ASCS00_sap"/>
<fs ref="gone"><script ref="web"/></fs>
<script ref="web" __max_restarts="3"/>
</service></rm></cluster>"""


def test_references_and_their_own_attributes(tmp_path: Path) -> None:
    (tmp_path / "cluster.conf").write_text(CLUSTER)
    found = write.joined(detect.read([tmp_path / "cluster.conf"]))
    text, said = write.site_crm(found), "\n".join(map(str, found.notes))
    assert 'ocf:heartbeat:oracle \\\n    params sid=SALES home="/u01" user=oracle' in text
    assert 'params listener=LSNR home="/u01" user=oracle sid=SALES' in text
    assert "ocf:heartbeat:SAPInstance \\\n    params InstanceName=PRD_ASCS00_sap" in text
    assert text.count("lsb:web") == 1
    assert '<fs ref="gone">: leads to nothing in <resources>; left out with all inside' in said
    assert '__max_restarts="3" of <script> web: set the meta attributes migration-threshold' in said
    assert list(found.links) == [{"mode": "broadcast"}]
    assert "transport" not in said
