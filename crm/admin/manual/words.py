"""Turns text into terms. A term is the stem of a word, or the stems of two neighbours with a space between them."""

import re
from functools import cache
from itertools import pairwise
from pathlib import Path
from typing import Final

from snowballstemmer.english_stemmer import EnglishStemmer

_FILLERS: Final = """a about also am an and any anything are as at be been but by can could did do does for from get
gets had has have how i if in into is it its just me my of on or our please possible s should so some something than
that the their them then there these they this to use using via want was we were what when where which will with would
you your actually best currently explain goes like much now really think thinks us very work works always between
ever here only right somebody someone still too while"""
FILLERS: Final = frozenset(_FILLERS.split())
"""Words that say nothing about the subject of a question."""
NEGATION: Final = r"\b(?:[a-z]+n['’]t|cannot|cant|wont|dont|doesnt)\b"
WORD: Final = "[a-z0-9]+"


def words_of(text: str) -> list[str]:
    return [word for word in re.findall(WORD, re.sub(NEGATION, "not", text.lower())) if word not in FILLERS]


@cache
def stem(word: str) -> str:
    return str(EnglishStemmer().stemWord(word))


def terms_of(words: list[str]) -> list[str]:
    stems = list(map(stem, words))
    return [*stems, *map(" ".join, pairwise(stems))]


def synonyms() -> dict[str, set[str]]:
    """Return the phrases that a search for each phrase also finds."""
    found: dict[str, set[str]] = {}
    for line in _lines("synonyms.txt"):
        asked, _, meant = line.partition(" > ")
        for phrase in asked.split(", "):
            found.setdefault(phrase, set()).update((meant or asked).split(", "))
    return found


def subjects() -> dict[str, list[str]]:
    """Return the phrases that describe a page or section, by its address."""
    rows = (line.partition(": ") for line in _lines("subjects.txt"))
    return {address: phrases.split(", ") for address, _, phrases in rows}


def _lines(name: str) -> list[str]:
    lines = Path(__file__).with_name(name).read_text("utf-8").splitlines()
    return [line for line in lines if line and not line.startswith("#")]
