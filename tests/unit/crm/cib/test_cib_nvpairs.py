"""Named values are changed in place, and new ones get the ids that people expect."""

from lxml import etree

from crm.cib import nvpairs, xml

DOCUMENT = """
<cib validate-with="pacemaker-4.0" epoch="1" num_updates="0" admin_epoch="0"><configuration>
  <crm_config/>
  <nodes><node id="1" uname="n1"/></nodes>
  <resources>
    <primitive id="web" class="lsb" type="x"/>
    <primitive id="db" class="lsb" type="x">
      <meta_attributes id="night" score="9"><rule id="r"><date_expression id="d" operation="gt" start="2030-01-01"/></rule>
        <nvpair id="n1" name="target-role" value="Stopped"/></meta_attributes>
      <meta_attributes id="low"><nvpair id="l1" name="target-role" value="Started"/></meta_attributes>
      <meta_attributes id="high" score="5"><nvpair id="h1" name="priority" value="1"/></meta_attributes>
    </primitive>
  </resources>
  <constraints/>
</configuration><status/></cib>
"""


def _document() -> etree._Element:
    return xml.parse(DOCUMENT)


def _element(document: etree._Element, path: str) -> etree._Element:
    return xml.xpath(document, path)[0]


def test_a_first_value_makes_a_set_with_the_usual_ids() -> None:
    document = _document()
    nvpairs.put(document, _element(document, "//primitive[@id='web']"), nvpairs.META, "target-role", "Started")
    pair = _element(document, "//nvpair[@id='web-meta_attributes-target-role']")
    assert pair.get("value") == "Started" and pair.getparent().get("id") == "web-meta_attributes"


def test_a_value_is_changed_wherever_it_is_set_and_keeps_its_ids() -> None:
    document = _document()
    owner = _element(document, "//primitive[@id='db']")
    nvpairs.put(document, owner, nvpairs.META, "target-role", "Unpromoted")
    assert [(pair.get("id"), pair.get("value")) for pair in nvpairs.pairs(owner, nvpairs.META, "target-role")] == [
        ("n1", "Unpromoted"),
        ("l1", "Unpromoted"),
    ]


def test_a_new_value_joins_the_first_set_without_a_rule() -> None:
    document = _document()
    nvpairs.put(document, _element(document, "//primitive[@id='db']"), nvpairs.META, "is-managed", "false")
    assert _element(document, "//nvpair[@name='is-managed']/..").get("id") == "low"


def test_an_empty_set_goes_with_its_last_value_unless_something_refers_to_it() -> None:
    document = _document()
    owner = _element(document, "//primitive[@id='db']")
    etree.SubElement(_element(document, "//primitive[@id='web']"), "meta_attributes", {"id-ref": "high"})
    nvpairs.take([*nvpairs.pairs(owner, nvpairs.META, "priority"), _element(document, "//nvpair[@id='l1']")])
    assert [each.get("id") for each in owner.iterchildren(nvpairs.META)] == ["night", "high"]


def test_an_id_in_use_gets_a_number() -> None:
    assert nvpairs.free_id(_document(), "web") == "web-1"
    assert nvpairs.free_id(_document(), "free") == "free"
