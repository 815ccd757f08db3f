"""Copies one image between two nodes of a lab, with the code of a project's keeper and a mock of Docker on each.

Usage: image_copy.py give|take IMAGE. The mock's archive has the id of the image.
"""

import os
import sys
import tempfile
import threading
from pathlib import Path

from mock_docker import MockDocker

from agents.services.compose import docker, facts, record
from agents.services.compose.images import Exchange, Settings
from agents.services.compose.keeper import Listener

PORT = 5479


def main(role: str, image: str) -> None:
    folder = Path(tempfile.mkdtemp(dir="/run"))
    (folder / "shop").mkdir()
    engine = MockDocker(folder)
    docker.RUN = facts.RUN = facts.HOME = folder
    own, other = ("1", "2") if role == "give" else ("2", "1")
    exchange = Exchange(Settings("shop", "/srv", own, [other], PORT, f"{os.environ['VIGIL_RUN_DIR']}/resolved.json"))
    if role == "give":
        engine.images.add(image)
        first = record.Record(docker.Invocation("shop", "/srv"), own, {"web": ["shop", image]})
        record.change("shop", lambda _: first, first)
        Listener(PORT, exchange).open()
        threading.Event().wait()
    try:
        failed = exchange.fetch(exchange.ask_wanted() or {})
    finally:
        engine.close()
    if image not in engine.images:
        raise SystemExit(f"the image has not arrived: {failed}")


if __name__ == "__main__":
    main(*sys.argv[1:])
