"""Secrets that a user has typed never appear in a page, and are not lost on submission."""

import random
import string

import pytest

from agents.common.ipc.errors import ApiError
from crm.console.drafts import Draft
from crm.console.forms.entries import Entries
from crm.console.hidden_secrets import Cover, opened, restored, sealed
from crm.console.pages.configuration import draft_of

SESSION = "session.1.2.726f6f74.aa"


@pytest.mark.parametrize(
    "text",
    [
        "params passwd=SECRET ip=10.0.0.1",
        'params password="SECRET with \\"quotes\\" and spaces" ip=10.0.0.1',
        "params auth_token='SECRET' ip=10.0.0.1",
        "params SNMP_Community=SECRET ip=10.0.0.1",
        '<nvpair id="a" name="passwd" value="SECRET"/> ip=10.0.0.1',
        '<nvpair value="SECRET" name="api_secret" id="a"/> ip=10.0.0.1',
        "params login=SECRET ip=10.0.0.1",
    ],
)
def test_a_secret_is_replaced_by_a_mark_and_restored(text: str) -> None:
    cover = Cover(["login"])
    shown = cover.text(text)
    assert "SECRET" not in shown and "ip=10.0.0.1" in shown
    assert restored(shown, cover.values) == text


def test_other_values_and_hidden_secrets_stay_unchanged() -> None:
    text = "params passwd=****** passwd_script=/usr/bin/pw password=lrm:// token_file=/etc/t bypass=yes ip=1"
    assert Cover().text(text) == text


def test_a_mark_keeps_its_secret_when_lines_are_added_or_moved() -> None:
    cover = Cover()
    shown = cover.text("primitive a X params passwd=first\nprimitive b X params passwd=second\n")
    lines = shown.splitlines()
    edited = "\n".join(["primitive c X params passwd=third", *reversed(lines)])
    assert restored(edited, cover.values).splitlines() == [
        "primitive c X params passwd=third",
        "primitive b X params passwd=second",
        "primitive a X params passwd=first",
    ]


@pytest.mark.parametrize("seed", range(10))
def test_random_values_survive_the_way_through_a_page(seed: int) -> None:
    chance = random.Random(seed)
    for _ in range(30):
        value = "".join(chance.choices(string.printable.replace("'", "").replace("\n", ""), k=chance.randint(1, 20)))
        quoted = value.replace("\\", "\\\\").replace('"', '\\"')
        text = f'primitive a X params password="{quoted}" ip=10.0.0.1\n'
        draft, cover = Draft(text, secret=("x",)), Cover()
        shown = cover.text(text)
        form = {"sealed": sealed(draft, cover, SESSION), "text": shown}
        assert draft_of(form, SESSION) == draft
        assert draft_of({"sealed": form["sealed"]}, SESSION) == draft


def test_only_the_session_that_typed_a_secret_opens_it() -> None:
    kept = sealed(Draft("primitive db Dummy params password=SECRET"), Cover(), SESSION)
    assert opened(kept, SESSION)[0].text.endswith("password=SECRET")
    for text, session in ((kept, "another"), (kept[:-8], SESSION), ("no base64!", SESSION), ("", SESSION)):
        with pytest.raises(ApiError, match="earlier login"):
            opened(text, session)


def test_messages_name_no_secret() -> None:
    cover = Cover(values={"1": "SECRET"})
    assert cover.message("line 3: unexpected 'SECRET', passwd=other") == "line 3: unexpected '******', passwd=******"


def test_long_words_are_scanned_in_linear_time() -> None:
    """A search that restarts at each letter would keep the console busy for minutes."""
    text = "x" * 300_000 + " " + "secret" * 50_000 + "<nvpair " * 50_000
    assert Cover().text(text) == text


def test_a_secret_field_without_a_row_does_not_hide_the_other_fields() -> None:
    entries = Entries("protect", "")
    cover = Cover((entries.setting("dns-key"),))
    assert cover.value(entries.setting("units"), "shop") == "shop"
    assert "abc" not in cover.value(entries.setting("dns-key"), "abc")
