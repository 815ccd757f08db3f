"""Values of resources and nodes, options, tickets, shadows: on a document, and on a file that stays the same file."""

import time
from pathlib import Path
from typing import Any

import pytest
from verbs_cib import CIB, document, target, values

from agents.common.ipc import errors
from crm.admin.verbs import attributes, lifecycle, problems, resources, shadows, tickets, times
from crm.admin.verbs import values as verbs
from crm.admin.verbs.documents import FileTarget
from crm.admin.verbs.problems import VerbError
from crm.admin.verbs.target import edit
from crm.cib import xml


def test_a_value_is_set_where_it_stands_and_new_ones_get_the_usual_ids() -> None:
    on = target()
    made = verbs.put(on, "a", "ip", "10.0.0.1")
    assert made == verbs.Value("a", "a-instance_attributes-ip", "a-instance_attributes", "ip", "10.0.0.1", "")
    assert verbs.put(on, "a", "ip", "10.0.0.2").set_id == ""
    assert verbs.get(on, "a", "ip") == "10.0.0.2"
    assert [each.value for each in verbs.delete(on, "a", "ip")] == ["10.0.0.2"]
    assert verbs.get(on, "a", "ip") is None
    assert verbs.delete(on, "a", "ip") == []


def test_meta_attributes_of_a_cloned_resource_go_to_the_clone() -> None:
    on = target()
    assert verbs.put(on, "ci", "priority", "5", "meta").instead_of == "ci"
    assert values(on, "priority") == {"c": "5"}
    verbs.put(on, "ci", "priority", "6", "meta", exactly=True)
    assert values(on, "priority") == {"c": "5", "ci": "6"}
    assert resources.effective(on, "ci", "priority", "meta") == "6"
    assert [each.owner for each in verbs.delete(on, "ci", "priority", "meta")] == ["ci"]
    assert [each.owner for each in verbs.delete(on, "ci", "priority", "meta")] == ["c"]


def test_a_name_in_two_sets_is_ambiguous() -> None:
    on = target(CIB.replace('type="Dummy"/>', 'type="Dummy"><instance_attributes id="i1"><nvpair id="x1" name="x" value="1"/>'
        '</instance_attributes><instance_attributes id="i2"><nvpair id="x2" name="x" value="2"/></instance_attributes></primitive>', 1))  # fmt: skip
    with pytest.raises(VerbError) as refused:
        verbs.put(on, "a", "x", "3")
    assert refused.value.code == problems.SEVERAL
    verbs.put(on, "a", "x", "3", set_id="i2")
    assert verbs.get(on, "a", "x", pair_id="x2") == "3"


def test_attributes_and_options() -> None:
    on = target()
    for place in (attributes.permanent("n1", "x"), attributes.transient("n1", "x"), attributes.option("batch-limit")):
        assert attributes.get(on, place) is None
        attributes.put(on, place, "4")
        attributes.put(on, place, "value++")
        assert attributes.get(on, place) == "5"
        assert len(attributes.delete(on, place)) == 1
        assert attributes.get(on, place) is None
    attributes.put(on, attributes.utilization("n1", "cpu"), "8")
    assert values(on, "cpu") == {"n1": "8"}


def test_a_ticket_is_granted_put_on_standby_revoked_and_forgotten() -> None:
    on = target()
    assert tickets.every(on) == []
    tickets.grant(on, "T")
    tickets.standby(on, "T")
    tickets.grant(on, "U")
    ticket = tickets.get(on, "T")
    assert (ticket.granted, ticket.standby) == (True, True)
    assert ticket.last_granted_s
    tickets.activate(on, "T")
    tickets.revoke(on, "T")
    ticket = tickets.get(on, "T")
    assert (ticket.granted, ticket.standby, bool(ticket.last_granted_s)) == (False, False, True)
    tickets.put(on, "T", owner="geo")
    tickets.drop(on, "T", "owner", "nothing")
    assert "owner" not in tickets.get(on, "T").attributes
    assert tickets.forget(on, "T")
    assert not tickets.forget(on, "T")
    assert [each.id for each in tickets.every(on)] == ["U"]


def test_a_ticket_that_is_revoked_while_an_attribute_is_taken_away_stays_revoked() -> None:
    on = target()
    tickets.put(on, "T", granted="true", owner="geo", term="1")

    class Busy:
        """Another client revokes the ticket just before the first change."""

        revoked = False

        def call(self, method: str, /, **params: Any) -> Any:
            if method == "cib.apply" and not self.revoked:
                self.revoked = True
                tickets.revoke(on, "T")
            return on.call(method, **params)

        def close(self) -> None: ...

    tickets.drop(Busy(), "T", "owner")
    left = tickets.get(on, "T").attributes
    assert (left["granted"], left["term"], "owner" in left) == ("false", "1", False)


def test_a_file_stays_the_same_file(tmp_path: Path) -> None:
    path = tmp_path / "cib.xml"
    path.write_text(CIB + "\n" * 5000)
    with path.open() as held:
        lifecycle.stop(FileTarget(str(path)), "a")
        text = held.read()
    assert xml.parse(text).xpath("//primitive[@id='a']//nvpair/@value") == ["Stopped"]
    assert text == path.read_text()


def test_missing_and_invalid_files_are_refused(tmp_path: Path) -> None:
    for text, code in ((None, problems.UNREADABLE), ("", problems.NO_CIB), ("<x/>", problems.NO_CIB)):
        path = tmp_path / "cib.xml"
        if text is not None:
            path.write_text(text)
        with pytest.raises(VerbError) as refused:
            lifecycle.stop(FileTarget(str(path)), "a")
        assert refused.value.code == code


@pytest.fixture
def shadow(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    monkeypatch.setenv("CRM_SHADOW_DIR", str(tmp_path))
    return "trial"


def test_only_the_changes_of_a_shadow_are_committed(shadow: str) -> None:
    live = target()
    shadows.create(shadow, live)
    verbs.put(shadows.opened(shadow), "a", "ip", "1")
    verbs.put(live, "g1", "ip", "2")
    shadows.commit(shadow, live)
    assert values(live, "ip") == {"a": "1", "g1": "2"}


def test_an_object_that_was_changed_on_both_sides_is_a_conflict(shadow: str) -> None:
    live = target()
    shadows.create(shadow, live)
    verbs.put(shadows.opened(shadow), "a", "ip", "1")
    verbs.put(live, "a", "port", "2")
    with pytest.raises(VerbError) as refused:
        shadows.commit(shadow, live)
    assert refused.value.code == errors.CONFLICT
    assert [item.element for item in refused.value.items] == ["primitive a"]
    assert values(live, "ip") == {}
    shadows.commit(shadow, live, force=True)
    assert values(live, "ip") == {"a": "1"}


def test_an_empty_shadow_does_not_take_the_place_of_a_configuration(shadow: str) -> None:
    live = target()
    shadows.create(shadow, None)
    with pytest.raises(VerbError) as refused:
        shadows.commit(shadow, live, force=True)
    assert refused.value.code == problems.UNSAFE
    assert not live.changed
    new = '<primitive id="only" class="ocf" provider="pacemaker" type="Dummy"/>'
    shadows.opened(shadow).call("cib.apply", operation="create", xml=new)
    shadows.commit(shadow, live)
    assert document(live).xpath("//primitive/@id") == ["only"]
    assert len(document(live).xpath("//nodes/node")) == 3  # type: ignore[arg-type]


def test_edits_are_retried_after_a_concurrent_change() -> None:
    on = target()
    seen = []

    def action(cib: object) -> None:
        seen.append(cib)
        if len(seen) == 1:
            verbs.put(on, "g1", "ip", "2")
        lifecycle.set_one(cib, "a", "priority", "1")  # type: ignore[arg-type]

    edit(on, action)
    assert len(seen) == 2
    assert (values(on, "ip"), values(on, "priority")) == ({"g1": "2"}, {"a": "1"})


@pytest.mark.parametrize(
    ("said", "meant"),
    [
        *(
            ("2h", (10, 0)),
            ("2 hours ago", (10, 0)),
            ("9:15", (9, 15)),
            ("11am", (11, 0)),
            ("2026/11/21 8:30", (8, 30)),
        ),
        *(("21nov26 7:05", (7, 5)), ("soon", None), ("10", None)),
    ],
)
def test_a_moment_is_read_as_people_say_it(said: str, meant: tuple[int, int] | None) -> None:
    noon = time.mktime((2026, 11, 21, 12, 0, 0, 0, 0, -1))
    found = times.past(said, noon)
    assert (None if found is None else time.localtime(found)[3:5]) == meant
