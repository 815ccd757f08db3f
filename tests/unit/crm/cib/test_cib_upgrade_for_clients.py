"""An upgrade goes to the newest schema that the programs on the machine know."""

from pathlib import Path

import pytest

from crm.cib import schema, xml
from crm.cib.operations import Applied, Kind, Operation, apply
from crm.cib.upgrade_for_clients import resolved

OLD = """<cib validate-with="pacemaker-1.2" epoch="3"><configuration><crm_config><cluster_property_set id="o">
<nvpair id="o-s" name="stonith-enabled" value="false"/></cluster_property_set></crm_config><nodes/>
<resources><master id="m"><primitive id="p" class="ocf" provider="pacemaker" type="Stateful"/></master></resources><constraints/>
<acls><acl_user id="u"><read id="r" xpath="//nodes"/></acl_user></acls></configuration><status/></cib>"""


@pytest.fixture
def grammars(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("PCMK_schema_directory", str(tmp_path))
    return tmp_path


def upgraded() -> tuple[str, list[str]]:
    document = xml.parse(OLD)
    operation, notes = resolved(document, Operation(Kind.UPGRADE))
    result = apply(document, operation)
    assert isinstance(result, Applied)
    assert result.version.epoch == 4
    return xml.to_text(document), [note.message for note in (*notes, *result.warnings)]


def test_the_upgrade_stops_at_the_newest_installed_grammar(grammars: Path) -> None:
    for name in (
        "pacemaker-2.10.rng",
        "pacemaker-3.9.rng",
        "pacemaker-next.rng",
        "resources-4.0.rng",
        "pacemaker-9.9.rng",
    ):
        (grammars / name).write_text("")
    assert schema.for_clients() == "pacemaker-3.9"
    text, notes = upgraded()
    assert 'validate-with="pacemaker-3.9"' in text
    assert "<acl_target" in text and "<acl_user" not in text
    assert "<master " in text and "stonith-enabled" in text, "both are still valid in that schema"
    assert notes


def test_without_grammars_it_goes_to_the_current_one(grammars: Path) -> None:
    assert schema.for_clients() == xml.CURRENT_SCHEMA
    text, notes = upgraded()
    assert f'validate-with="{xml.CURRENT_SCHEMA}"' in text
    assert "<master" not in text and notes


def test_other_operations_are_left_alone(grammars: Path) -> None:
    (grammars / "pacemaker-3.9.rng").write_text("")
    operation = Operation(Kind.BUMP)
    assert resolved(xml.parse(OLD), operation) == (operation, ())
