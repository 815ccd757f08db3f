"""The weight of a node's resources, for a tie-breaker that prefers the side that runs more."""

from lxml import etree

from crm.daemon.controller.tiebreak_facts import weight

CIB = etree.fromstring("""
<cib><configuration>
 <rsc_defaults><meta_attributes id="d"><nvpair id="d-p" name="priority" value="1"/></meta_attributes></rsc_defaults>
 <resources>
  <primitive id="a"><meta_attributes id="a-m"><nvpair id="a-p" name="priority" value="10"/></meta_attributes></primitive>
  <group id="g"><meta_attributes id="g-m"><nvpair id="g-p" name="priority" value="5"/></meta_attributes>
   <primitive id="b"/><primitive id="c"><meta_attributes id="c-m"><nvpair id="c-p" name="priority" value="-3"/></meta_attributes></primitive>
  </group>
  <clone id="k"><primitive id="e"/></clone>
 </resources>
</configuration></cib>
""")


def test_the_weight_is_the_sum_of_the_priorities_of_active_resources() -> None:
    assert weight(CIB, []) == 0
    assert weight(CIB, ["a"]) == 10
    assert weight(CIB, ["b"]) == 5, "the priority of the group"
    assert weight(CIB, ["c"]) == 0, "a negative priority counts as 0"
    assert weight(CIB, ["e:1"]) == 1, "the priority from rsc_defaults, also for an instance"
    assert weight(CIB, ["a", "b", "e:0", "unknown"]) == 16
