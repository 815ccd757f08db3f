"""Answers a question with the best section of each page that fits.

A section need not have all words, because a question has some that the manual lacks. But each further word that it has
multiplies its score. docs/site/static/ranking.js does the same in the browser, and a test compares the two.
"""

import json
from collections import Counter, defaultdict
from collections.abc import Callable
from typing import Final

from crm.admin.manual.index import Index
from crm.admin.manual.sections import Section
from crm.admin.manual.words import FILLERS, NEGATION, WORD, stem, words_of

MAX_WORDS: Final = 30
"""Further words of a question are ignored."""
MIN_BEGINNING: Final = 4
MIN_MISSPELT: Final = 6
"""An unknown word needs so many letters to be completed, or corrected. Shorter ones resemble too many others."""
SECTION_OVER_PAGE: Final = 5
"""A word in the section counts so many times more than the same word elsewhere on its page."""


def search(index: Index, question: str) -> list[Section]:
    """Return the hits, best first."""
    stems = [_known_stem(index, word) for word in words_of(question)[:MAX_WORDS]]
    scores: Counter[int] = Counter()
    of_pages: Counter[str] = Counter()
    matched: dict[int, set[str]] = defaultdict(set)
    for term in {" ".join(stems[at : at + size]) for at in range(len(stems)) for size in (1, 2)}:
        highest: Counter[str] = Counter()
        for number, weight in index.weights(term).items():
            scores[number] += weight
            matched[number].update(term.split())
            page = index.sections[number].page
            highest[page] = max(highest[page], weight)
        of_pages += highest

    def total(number: int) -> int:
        score = SECTION_OVER_PAGE * scores[number] + of_pages[index.sections[number].page]
        return score * (len(stems) + len(matched[number]))

    best: dict[str, Section] = {}
    for number in sorted(scores, key=lambda number: (-total(number), number)):
        best.setdefault(index.sections[number].page, index.sections[number])
    return list(best.values())


def _known_stem(index: Index, word: str) -> str:
    """Return the word's stem. An unknown word stands for the commonest one that it begins or misspells."""
    if index.weights(stem(word)) or word in index.words or len(word) < MIN_BEGINNING:
        return stem(word)
    similar = (each for each, _ in index.words.most_common() if each.startswith(word) or _is_misspelt(word, each))
    return stem(next(similar, word))


def _is_misspelt(word: str, right: str) -> bool:
    """Return whether one letter after the first is wrong, missing, added, or swapped with the next."""
    if len(word) < MIN_MISSPELT or word[0] != right[0]:
        return False
    while word and word[:1] == right[:1]:
        word, right = word[1:], right[1:]
    return right[1:] in (word, word[1:]) or right in (word[1:], word[1:2] + word[:1] + word[2:])


def for_the_browser(index: Index, url_of: Callable[[Section], str]) -> str:
    """Return all that ranking.js needs, as JSON."""
    data = {
        "fillers": sorted(FILLERS),
        "negation": NEGATION,
        "word": WORD,
        "maxWords": MAX_WORDS,
        "minBeginning": MIN_BEGINNING,
        "minMisspelt": MIN_MISSPELT,
        "sectionOverPage": SECTION_OVER_PAGE,
        "stems": [(word, stem(word)) for word, _ in index.words.most_common()],
        "weights": [(term, list(found.items())) for term in index.terms() if (found := index.weights(term))],
        "sections": [
            {"page": each.page, "url": url_of(each), "label": each.label, "summary": each.summary}
            for each in index.sections
        ],
    }
    return json.dumps(data, separators=(",", ":"))
