"""Implement `vigil-complete WORD...`: print the possible next words of a `crm` command line, one per line. bash and zsh
use it for completion.

The words are those after the command's name. The last is the one under the cursor, and may be empty. The rules are
those of the interactive shell.
"""

import sys

from prompt_toolkit.completion import CompleteEvent
from prompt_toolkit.document import Document

from agents.common.process.output import accept_every_character
from crm.shell.prompt.completion import ShellCompleter
from crm.shell.prompt.walker import Walker
from crm.shell.shell import Shell


def main() -> None:
    accept_every_character()
    words = sys.argv[1:] or [""]
    document = Document(" ".join(words))
    completer = ShellCompleter(Walker(Shell()))
    for completion in completer.get_completions(document, CompleteEvent(completion_requested=True)):
        print(completion.text)


if __name__ == "__main__":
    main()
