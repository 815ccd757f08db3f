"""Read the words of one statement one after the other, and collect the problems.

A parser asks for what it expects. `refuse` ends the statement. `report` notes a problem and continues, so that one
statement can show several problems.
"""

from dataclasses import dataclass, field
from typing import NoReturn

from crm.admin.editing.grammar.lexer import Problem, Statement, Word


class GivenUp(Exception):
    """Raised when the rest of the statement cannot be understood. The problem has already been noted."""


@dataclass(slots=True)
class Cursor:
    """Position in a statement. `position` is the next word. The keyword has already been read."""

    statement: Statement
    problems: list[Problem] = field(default_factory=list)
    position: int = 1

    def peek(self) -> Word | None:
        words = self.statement.words
        return words[self.position] if self.position < len(words) else None

    def next_is(self, *texts: str) -> bool:
        word = self.peek()
        return word is not None and not word.quoted and word.text in texts

    def advance(self) -> None:
        self.position += 1

    def take(self, expected: str) -> Word:
        """Return the next word and move on. Refuse the statement if it ends here."""
        word = self.peek()
        if word is None:
            self.refuse(self.statement.end, f"the statement ends here; expected {expected}")
        self.position += 1
        return word

    def take_if(self, *texts: str) -> bool:
        if self.next_is(*texts):
            self.position += 1
            return True
        return False

    def report(self, word: Word, message: str) -> None:
        self.problems.append(Problem(word.line, word.column, message, self.statement.title))

    def refuse(self, word: Word, message: str) -> NoReturn:
        self.report(word, message)
        raise GivenUp

    def finish(self) -> None:
        """Refuse the statement if there are words left."""
        word = self.peek()
        if word is not None:
            self.refuse(word, f"the statement is complete before {word.text!r}; expected nothing more")
