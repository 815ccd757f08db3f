"""Recording clients inside the machines. Each appends to a file of its node whenever that is mounted.

Nodes share no file: on GFS2, two that append at the same moment can overwrite each other, without any fault.
"""

import contextlib
import subprocess
from pathlib import Path

import recording
from rig import Rig, until
from rig_faults import assert_kept

FILE = "/srv/data/lines"


class Writers(contextlib.ExitStack):
    """The clients. Their records are outside the machines."""

    def __init__(self, rig: Rig) -> None:
        super().__init__()
        self._rig = rig
        self._records: list[Path] = []

    def start(
        self, node: str, program: str = f"python3 -S recording.py {FILE}-$HOSTNAME --interval 1 --client"
    ) -> None:
        """Start a client. The program gets its name as the last argument."""
        record = self._rig.folder / f"client{len(self._records)}"
        self._records.append(record)
        command = self._rig.ssh(node, f"cat > recording.py && {program} {record.name}")
        with Path(recording.__file__).open() as source, record.open("w") as output:
            self.callback(self.enter_context(subprocess.Popen(command, stdin=source, stdout=output)).kill)

    def writes(self) -> list[recording.Write]:
        return [write for record in self._records for write in recording.parse(record.read_text())]

    def count(self, node: str) -> int:
        return sum(write.by == node for write in self.writes())

    def go_on(self, node: str) -> None:
        """Wait for more acknowledgements of this node. It must have all earlier writes."""
        before = self.count(node)
        until(lambda: self.count(node) > before + 3, f"{node} writes")
        assert_kept(self._rig, node, f"{FILE}-*", self.writes())
