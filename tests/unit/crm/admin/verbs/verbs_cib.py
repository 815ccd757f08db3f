"""A small configuration for tests of verbs, and helpers that show their results as text."""

from lxml import etree

from crm.admin.verbs.documents import DocumentTarget
from crm.cib import xml
from crm.cib.report import errors
from crm.cib.validation import verify

AGENT = 'class="ocf" provider="pacemaker"'
CIB = f"""
<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" dc-uuid="1"><configuration>
<crm_config/>
<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/><node id="3" uname="n3"/></nodes>
<resources>
<!-- a comment -->
<primitive id="a" {AGENT} type="Dummy"/>
<group id="g"><primitive id="g1" {AGENT} type="Dummy"/>
<primitive id="g2" {AGENT} type="Dummy"><meta_attributes id="g2m">
<nvpair id="g2t" name="target-role" value="Started"/></meta_attributes></primitive></group>
<clone id="c"><primitive id="ci" {AGENT} type="Dummy"><meta_attributes id="cim">
<nvpair id="cit" name="target-role" value="Stopped"/></meta_attributes></primitive></clone>
<clone id="p"><meta_attributes id="pm"><nvpair id="pmp" name="promotable" value="true"/></meta_attributes>
<primitive id="pi" {AGENT} type="Stateful"/></clone>
</resources><constraints/></configuration>
<status>
<node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="1"><lrm_resources>
<lrm_resource id="a" {AGENT} type="Dummy"><lrm_rsc_op id="a_last_0" operation_key="a_start_0" operation="start"
 transition-key="1:1:0:x" transition-magic="0:0;1:1:0:x" call-id="1" rc-code="0" op-status="0" interval="0"/></lrm_resource>
</lrm_resources></lrm></node_state>
<node_state id="2" uname="n2" in_ccm="true" crmd="online" join="member" expected="member"/>
<node_state id="3" uname="n3" in_ccm="false" crmd="offline" join="down" expected="down"/>
</status></cib>"""


def target(text: str = CIB) -> DocumentTarget:
    return DocumentTarget(xml.parse(text))


def document(on: DocumentTarget) -> etree._Element:
    found = on.load()
    assert not errors(verify.verify(found))
    return found


def values(on: DocumentTarget, name: str) -> dict[str, str]:
    """Return the value of each pair with this name in the configuration, by the object that has it."""
    found = {}
    for pair in document(on).iterfind("configuration//nvpair"):
        holder = pair.getparent()
        owner = None if holder is None else holder.getparent()
        if pair.get("name") == name and owner is not None:
            found[owner.get("uname") or owner.get("id") or str(owner.tag)] = pair.get("value", "")
    return found


def constraints(on: DocumentTarget) -> list[str]:
    return [xml.to_text(each, pretty=False) for each in document(on).iterfind("configuration/constraints/*")]
