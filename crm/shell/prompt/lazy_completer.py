"""Complete lines at the prompt. The completer is loaded at the first Tab, runs in a thread, and never shows an error to
the user.

A completion may run agents to learn their parameters, or ask the cluster. Neither must block the prompt's own event
loop.
"""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Final

from prompt_toolkit.completion import CompleteEvent, Completer, Completion
from prompt_toolkit.document import Document

lazy from crm.shell.prompt.completion import ShellCompleter
lazy from crm.shell.prompt.walker import Walker

LIMIT_S: Final = 8.0
"""Maximum time in seconds that the user waits for completions. Later results are available at the next Tab."""


class LazyCompleter(Completer):
    def __init__(self, walker: Walker) -> None:
        self._walker = walker
        self._completer: ShellCompleter | None = None
        self._worker = ThreadPoolExecutor(1, "completion")

    def get_completions(self, document: Document, complete_event: CompleteEvent) -> Iterator[Completion]:
        try:
            yield from self._worker.submit(self._find, document, complete_event).result(LIMIT_S)
        except Exception:
            # A missing completion is better than a traceback across the line that the user is typing.
            return

    def _find(self, document: Document, complete_event: CompleteEvent) -> list[Completion]:
        if self._completer is None:
            self._completer = ShellCompleter(self._walker)
        return list(self._completer.get_completions(document, complete_event))
