"""Questions find their answers in `crm help`. tests/integration/console/test_console_manual.py asks the site."""

import re

import manual_questions
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from crm.admin.manual import index, sections, topics, words
from crm.admin.manual.concordance import Concordance
from crm.admin.manual.search import search
from crm.shell.commandline.tree import run


@pytest.fixture(scope="module")
def manual():
    return index.of_the_manual()


@pytest.fixture
def helped(manual, monkeypatch, capsys):
    monkeypatch.setattr(index, "of_the_manual", lambda: manual)

    def ask(question):
        assert run(["help", *question.split()]) == 0
        return capsys.readouterr().out

    return ask


def found(question, pages):
    return [hit.address for hit in search(index.Index(pages), question)]


def test_crm_help_answers_thirty_questions_in_its_first_three_hits(helped, manual):
    def ask(question):
        said = helped(question)
        shown_whole = [each.page for each in manual.sections if said.startswith(f"{each.title}\n---")]
        return shown_whole or re.findall(r"(?m)^   crm help (\S+)$", said)

    questions = manual_questions.read("questions.txt")
    assert len(questions) >= 30 and manual_questions.misses(questions, ask) == {}


@pytest.mark.parametrize(
    ("question", "has_usage", "has_hits"),
    [
        *(("resource move", True, False), ("rsc move", True, False), ("fencing", True, True)),
        *(("why is it down", True, True), ("resource move web", True, True), ("node is dead", False, True)),
        *(("ip", False, True), ("re", False, True), ("postgresql", False, True), ("--reload-on", False, True)),
        *(("high-availability", False, True), ("site down", False, True), ("can I reboot", False, True)),
    ],
)
def test_words_are_a_command_or_a_question_or_both(helped, question, has_usage, has_hits):
    said = helped(question)
    assert (said.startswith("Usage:"), "\n   crm help " in said) == (has_usage, has_hits)


def test_the_command_of_a_hit_shows_its_section_and_those_below_it(helped):
    said = helped("guide/life-of-a-node#maintenance")
    assert re.findall(r"(?m)^(.+)\n-+$", said) == ["Maintenance", "With an end"]


def test_guides_rank_above_tables_of_keywords():
    names = ["guide/z", "reference/z", "reference/import-a"]
    assert found("pear", dict.fromkeys(reversed(names), "# Fruit\n\npear")) == names


def test_a_heading_counts_more_than_text_and_a_page_has_one_hit():
    assert found("pears", {"x": "# X\n\npear pear", "y": "# Y\n\npear\n\n## Pear\n\nripe"}) == ["y#pear", "x"]


def test_a_word_ranks_above_its_synonym():
    assert found("email", {"x": "# X\n\nmail", "y": "# Y\n\nemail", "z": "# Z\n\npear"}) == ["y", "x"]


@pytest.mark.parametrize("question", ["ORANGE", "oran", "ornage", "orannge", "oranje", "where is my qqq orange?"])
def test_a_question_need_not_be_exact(question):
    assert found(question, {"x": "# X\n\npear", "y": "# Y\n\norange"}) == ["y"]


def test_a_comment_in_code_is_no_heading_and_a_repeated_heading_gets_a_number():
    page = "# T\n\n```\n# comment\n```\n\n## 1. `a`, b\n\n## 1. `a`, b\n"
    assert [each.address for each in sections.split("p", page)] == ["p", "p#1-a-b", "p#1-a-b-1"]


def test_each_subject_has_its_section_and_each_synonym_is_one_term(manual):
    assert set(words.subjects()) - {each.address for each in manual.sections} == set(), (
        "see crm/admin/manual/subjects.txt"
    )
    phrases = set(words.synonyms()).union(*words.synonyms().values())
    assert [each for each in phrases if len(words.words_of(each)) != len(each.split()) or each.count(" ") > 1] == []


def test_each_page_for_users_is_in_the_tree_of_the_site(manual):
    links = sections.LINK.finditer(topics.find("manual").markdown)
    linked = {sections.target_of(link, topics.CONTENTS).partition("#")[0] for link in links}
    assert {each.page for each in manual.sections} - linked == {topics.CONTENTS}, "link it in docs/README.md"


@settings(derandomize=True, deadline=None)
@given(st.text() | st.sampled_from(manual_questions.ODD))
def test_any_text_is_a_question(manual, question):
    pages = [hit.page for hit in search(manual, question)]
    assert len(pages) == len(set(pages))


@settings(derandomize=True, deadline=None)
@given(st.lists(st.sampled_from(["word ", "\n", "\n## ", "\n```", "| ", "[", "](a.md#b)", "    "])))
def test_the_sections_of_broken_markup_have_all_words(pieces):
    parts = sections.split("p", "# T\n" + "".join(pieces))
    assert sum((each.heading + each.body).count("word") for each in parts) == pieces.count("word ")


def test_each_word_is_found_by_its_stem(manual):
    texts, every = Concordance(), words.words_of(" ".join([*manual.words, "dying", "skies", "possibility"]))
    for number, word in enumerate(every):
        texts.add(number, word)
    assert [word for number, word in enumerate(every) if number not in texts.find(words.stem(word))] == []
