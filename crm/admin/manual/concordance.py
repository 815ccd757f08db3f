"""Finds the texts in which a term occurs.

Stemming all words of the manual, and counting all pairs, takes far longer than a search. So the words are stored as
they are written, and only those that resemble a term are stemmed.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from functools import cached_property
from typing import Final

from crm.admin.manual.words import stem, words_of

MAX_REPLACED: Final = 2
"""A stem differs from the beginning of its word in at most so many last letters: "dying" becomes "die"."""


class Concordance:
    """Texts by their words. A text is known by a number, which several texts may share. Add all before you search."""

    def __init__(self) -> None:
        self.words: Counter[str] = Counter()
        self._sequence: list[str] = []
        """The words of all texts, with "" after each text."""
        self._numbers: list[int] = []
        self._positions: dict[str, list[int]] = defaultdict(list)
        self._forms: dict[str, list[str]] = {}
        self._followers: dict[str, dict[str, list[int]]] = {}

    def add(self, number: int, text: str) -> int:
        """Add a text, and return how many terms it has."""
        words = words_of(text)
        self.words.update(words)
        for position, word in enumerate(words, len(self._sequence)):
            self._positions[word].append(position)
        self._sequence += [*words, ""]
        self._numbers += [number] * (len(words) + 1)
        return max(2 * len(words) - 1, 0)

    def find(self, term: str) -> list[int]:
        """Return the text's number for each occurrence of a term."""
        first, _, second = term.partition(" ")
        followers = self._after(first)
        return [each for word in (self._forms_of(second) if second else followers) for each in followers.get(word, ())]

    def terms(self) -> set[str]:
        stems = set(map(stem, self.words))
        return stems | {f"{first} {stem(word)}" for first in stems for word in self._after(first) if word}

    @cached_property
    def _sorted(self) -> list[str]:
        return sorted(self._positions)

    def _forms_of(self, wanted: str) -> list[str]:
        if wanted not in self._forms:
            start = wanted[:-MAX_REPLACED] or wanted[:1]
            similar = self._sorted[bisect_left(self._sorted, start) : bisect_left(self._sorted, f"{start}~")]
            self._forms[wanted] = [word for word in similar if stem(word) == wanted]
        return self._forms[wanted]

    def _after(self, first: str) -> dict[str, list[int]]:
        """Return the texts that have this stem, by the word that follows it."""
        if first not in self._followers:
            found = self._followers[first] = defaultdict(list)
            for word in self._forms_of(first):
                for position in self._positions[word]:
                    found[self._sequence[position + 1]].append(self._numbers[position])
        return self._followers[first]
