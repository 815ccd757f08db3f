"""Read the terminal, and tell pasted text from typed keys.

Most terminals mark pasted text (bracketed paste). Serial consoles do not, and no terminal does while a command runs.
So text also counts as pasted if it continues without a pause after a line's end or a tab. All of it is read before its
first line runs. Nothing then remains in the terminal for a question, an editor or a pager.
"""

import re
import select
from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import Final

from prompt_toolkit.input.typeahead import get_typeahead, store_typeahead
from prompt_toolkit.input.vt100 import Vt100Input
from prompt_toolkit.key_binding import KeyPress
from prompt_toolkit.keys import Keys

PAUSE_S: Final = 0.05
"""Silence that ends pasted text. A serial line is much faster, and a person who presses Enter does not notice it."""
_SEPARATORS: Final = (Keys.ControlM, Keys.ControlJ, Keys.Tab)
_PASTED: Final = re.compile(r"[\r\n].|\t\S", re.DOTALL)
_LINE_END: Final = re.compile(r"\r\n?")


class Keyboard(Vt100Input):
    """A terminal whose pasted text is always marked."""

    def read_keys(self) -> list[KeyPress]:
        keys = super().read_keys()
        if any(each.key in _SEPARATORS for each in keys):
            while self._has_input(PAUSE_S):
                keys += super().read_keys()
        return list(marked(keys))

    def set_aside(self) -> bool:
        """Keep all waiting input for the next prompt. Return whether it has any text."""
        keys: list[KeyPress] = []
        with self.raw_mode():  # Otherwise the terminal holds an unfinished line back.
            while self._has_input(PAUSE_S if keys else 0):
                keys += super().read_keys()
        store_typeahead(self, list(marked(keys)))
        return bool(_text_of(keys).strip())

    def take_waiting(self) -> str:
        """Return the text that waits for the next prompt, and remove it."""
        self.set_aside()
        return _text_of(get_typeahead(self))

    def _has_input(self, within_s: float) -> bool:
        return not self.closed and bool(select.select([self], [], [], within_s)[0])


def marked(keys: list[KeyPress]) -> Iterator[KeyPress]:
    """Yield keys that have arrived together, with pasted lines as one block. An unfinished last line gets no Enter."""
    # The terminal's report of the cursor's position can arrive in the middle of a block.
    yield from (each for each in keys if each.key == Keys.CPRResponse)
    for is_text, group in groupby((each for each in keys if each.key != Keys.CPRResponse), _is_text):
        run = list(group)
        if not is_text or not _PASTED.search("".join(each.data for each in run)):
            yield from run
            continue
        lines, end, unfinished = _text_of(run).rpartition("\n")
        if end:
            yield from (KeyPress(Keys.BracketedPaste, lines), KeyPress(Keys.Enter, "\r"))
        if unfinished:
            yield KeyPress(Keys.BracketedPaste, unfinished)


def _is_text(press: KeyPress) -> bool:
    return press.key in _SEPARATORS or not isinstance(press.key, Keys)


def _text_of(keys: Iterable[KeyPress]) -> str:
    return _LINE_END.sub("\n", "".join(each.data for each in keys if _is_text(each) or each.key == Keys.BracketedPaste))
