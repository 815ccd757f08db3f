"""One change may add many resources of the same shape. Each is verified as if it were alone."""

import random

from crm.cib import xml
from crm.cib.editor import Editor, IdIndex
from crm.cib.validation.verify import check_changes, verify_object

SEED = 20_261_224
PARTS = (
    '<primitive id="{0}" class="ocf" provider="vigil" type="Dummy"/>',
    '<primitive id="{0}" class="ocf" type="Dummy"/>',
    '<primitive class="ocf" provider="vigil" type="Dummy"/>',
    '<primitive id="1{0}" class="ocf" provider="vigil" type="Dummy"/>',
    '<primitive id="" class="ocf" provider="vigil" type="Dummy"/>',
    '<primitive id="{0}" class="ocf" provider="pacemaker" type="remote"/>',
    '<primitive id="{0}" template="none"/>',
    '<primitive id="{0}" class="lsb" type="x"><operations><op id="{0}-a" name="monitor" interval="5"/>'
    '<op id="{0}-b" name="monitor" interval="5s"/></operations></primitive>',
    '<group id="{0}"><primitive id="{0}-p" class="ocf" provider="vigil" type="Dummy"/></group>',
    '<group id="{0}"/>',
    '<clone id="{0}"><meta_attributes id="{0}-m"><nvpair id="{0}-n" name="interleave" value="perhaps"/></meta_attributes></clone>',
)


def test_resources_of_one_shape_are_judged_as_if_each_were_alone() -> None:
    chosen = random.Random(SEED)
    for _ in range(50):
        document = xml.parse(
            '<cib><configuration><nodes><node id="1" uname="n1"/></nodes><resources/></configuration><status/></cib>'
        )
        ids = IdIndex(document)
        editor = Editor(document, ids)
        resources = xml.ensure_section(document, "resources")
        for number in range(12):
            name = chosen.choice(["n1", f"r{number}"])
            editor.append(resources, xml.parse_fragment(chosen.choice(PARTS).format(name)))
        alone = [item for each in resources for item in verify_object(each, ids)]
        assert check_changes(editor) == alone
