"""Says how well each section of the manual answers a term. The terminal and the site use these same weights.

The formula is BM25F: a rare term counts more than a common one, and repeating it helps less and less. A term counts
most in the heading, then in the links that lead to the section, because both say what the section is about.
"""

import math
import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from enum import IntEnum
from typing import Final

from crm.admin.manual import sections, topics
from crm.admin.manual.concordance import Concordance
from crm.admin.manual.words import stem, subjects, synonyms, terms_of, words_of

IN_HEADING: Final = 5.0
IN_LINK: Final = 2.0
IN_KEY: Final = 1.0
IN_TITLE: Final = 0.7
"""A word counts as so many words of the text. The title is that of the section's page. A key is a short
first cell of a table's row, such as an option or a word of the glossary."""
AS_SYNONYM: Final = 0.7
EXACT_SHARE: Final = 0.2
"""The part of a weight that only the word itself can earn, and no synonym."""
AS_PAIR: Final = 0.3
"""The bonus for two words that are neighbours in the question and in the section."""
SATURATION: Final = 4.0
LENGTH_EFFECT: Final = 0.5
"""BM25's k1 and b."""
USUAL_WORDS: Final = 60
MIN_RARITY: Final = 1.0
"""Nearly each section has "node" and "service". Yet they are all that tells "add a node" from "add a service"."""
RANKS: Final = {
    "reference/import-": 40,
    "releases/": 50,
    "conformance": 60,
    "crmsh": 65,
    "reference/": 75,
    "agents/": 80,
    topics.FINDINGS: 85,
    "guide/": 100,
    "recipes/": 95,
    topics.CONTENTS: 100,
    "": 80,
}
"""The factor of a page, by the first entry with which its name begins. Guides come before tables of keywords."""

_OPTION: Final = re.compile(r"^\| `(\w[\w.-]+)` \|", re.MULTILINE)
_KEY: Final = re.compile(r"^\| ([^|\n]{1,32}) \|", re.MULTILINE)


class _Part(IntEnum):
    BODY = 0
    TITLE = 1
    HEADING = 2
    OPTION = 3
    LINK = 4
    KEY = 5


_WORTH: Final[dict[int, float]] = {
    _Part.TITLE: IN_TITLE,
    _Part.HEADING: IN_HEADING,
    _Part.OPTION: IN_HEADING,
    _Part.LINK: IN_LINK,
    _Part.KEY: IN_KEY,
}


class Index:
    """The index of some pages, given as Markdown by name. A section's number is its place in `sections`."""

    def __init__(self, pages: Mapping[str, str]) -> None:
        every = (each for page, text in pages.items() for each in sections.split(page, text))
        # The table of contents names every subject, and answers none.
        self.sections = [
            each for each in every if not each.anchor or (each.body.strip() and each.page != topics.CONTENTS)
        ]
        self._texts = Concordance()
        self.words = self._texts.words
        self._in_body: list[float] = []
        """What a word of its body is worth, for each section."""
        links: dict[str, list[str]] = defaultdict(list)
        for address, text in _links(pages):
            links[address].append(text)
        described = subjects()
        for number, section in enumerate(self.sections):
            self._add(number, section, links[section.address], described.get(section.address, []))
        self._synonyms: dict[str, set[str]] = defaultdict(set)
        for phrase, others in synonyms().items():
            self.words.update(words := words_of(phrase))
            self._synonyms[terms_of(words)[-1]] |= others

    def _add(self, number: int, section: sections.Section, linked: list[str], phrases: list[str]) -> None:
        first = number * len(_Part)
        terms = self._texts.add(first + _Part.BODY, sections.plain(section.body))
        length = terms / 2 / USUAL_WORDS  # Half of the terms are pairs.
        self._in_body.append(1 / (1 - LENGTH_EFFECT + LENGTH_EFFECT * length))
        title = [section.title, section.page.rpartition("/")[2]]
        keys = [sections.plain(key) for key in _KEY.findall(section.body)]
        heading = [section.heading] if section.anchor else title
        parts = {
            _Part.TITLE: title,
            _Part.HEADING: [*heading, *phrases, *(keys if section.page == "glossary" else ())],
            _Part.OPTION: _OPTION.findall(section.body),
            _Part.LINK: linked,
            _Part.KEY: keys,
        }
        for part, texts in parts.items():
            for text in texts:
                self._texts.add(first + part, text)

    def _counts(self, term: str) -> dict[int, float]:
        """Return how often each section has a term. Each part but the body counts once, with its worth."""
        counts: dict[int, float] = defaultdict(float)
        found = Counter(divmod(each, len(_Part)) for each in self._texts.find(term))
        for (number, part), times in sorted(found.items()):
            if part == _Part.BODY:
                counts[number] += times * self._in_body[number]
            # The row of an option such as `no-quorum-policy` is about these words together, but not about each.
            elif part != _Part.OPTION or (" " in term and (number, _Part.HEADING) not in found):
                counts[number] += _WORTH[part]
        return counts

    def terms(self) -> list[str]:
        return sorted({*self._texts.terms(), *self._synonyms})

    def weights(self, term: str) -> dict[int, int]:
        """Return the term's weight by the section's number. Whole numbers add up alike in Python and JavaScript."""
        own = self._counts(term)
        others = {" ".join(map(stem, words_of(each))) for each in self._synonyms.get(term, ())} - {term}
        is_pair = " " in term and not others
        if is_pair and len(own) == 1 and max(own.values()) <= IN_KEY:
            return {}  # Most pairs are such accidents, and they would double the site's index.
        merged = dict(own)
        for other in others:
            for number, count in self._counts(other).items():
                merged[number] = max(merged.get(number, 0), AS_SYNONYM * count)
        exact, weights = self._bm25(own), {}
        for number, score in sorted(self._bm25(merged).items()):
            rank = next(rank for start, rank in RANKS.items() if self.sections[number].page.startswith(start))
            mixed = EXACT_SHARE * exact.get(number, 0) + (1 - EXACT_SHARE) * score
            weights[number] = math.ceil(mixed * rank * (AS_PAIR if is_pair else 1))
        return weights

    def _bm25(self, counts: Mapping[int, float]) -> dict[int, float]:
        rarity = MIN_RARITY + math.log((len(self.sections) + 1) / (len(counts) + 0.5))
        return {number: rarity * count / (count + SATURATION) for number, count in counts.items()}


def _links(pages: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield each link's target and text. In the table of contents, the task in its row describes the target, too."""
    for page, text in pages.items():
        for line in text.splitlines():
            task = line.split("|")[1] if page == topics.CONTENTS and line.startswith("|") else ""
            for link in sections.LINK.finditer(line):
                yield sections.target_of(link, page), f"{task} {link[1]}"


def of_the_manual() -> Index:
    """Return the index of the installed manual, without the pages for developers."""
    pages = topics.pages().items()
    return Index({name: path.read_text("utf-8") for name, path in pages if not name.startswith("internals/")})
