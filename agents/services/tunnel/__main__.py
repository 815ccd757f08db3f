"""The far end of a tunnel: `python -m agents.services.tunnel HERE CALLER STATE_DIR`. Its input is the socket."""

import sys
from contextlib import suppress

from agents.services.tunnel import ends, shell
from agents.storage.mirror.transfer.connection import BROKEN
lazy from agents.services.provisioning import session


def _main(here: str, caller: str, home: str) -> None:
    with suppress(*BROKEN), ends.answer(here, caller) as link:  # The caller tells what has broken.
        if (order := link.receive())["job"] == shell.JOB:
            shell.serve(link, order["command"], home)
        else:
            session.serve(link, order, caller, home)


if __name__ == "__main__":
    _main(*sys.argv[1:])
