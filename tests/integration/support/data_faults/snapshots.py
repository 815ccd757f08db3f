"""Takes a snapshot of a node's disk, and puts it back."""

import subprocess
import tempfile

from crm.shell.lab import disk
from data_faults.site import Site

NAME = "snapshot"
_KEEP_STATE = """cd "$3"; mkdir old new; mount -o loop "$1" old; mount -o loop "$2" new
    rm -r old/state; cp -a new/state old; umount old new"""


def take(site: Site, node: str) -> None:
    lab = site.lab
    top, image = f"/proc/{lab.ask('status')['nodes'][node]['pid']}/root{disk.TOP}", lab.lab.disk(node)
    sync = ["sync", "--file-system", top]
    subprocess.run(sync, check=True)  # so that the pause is short
    lab.ask("pause", node=node)
    try:
        subprocess.run(sync, check=True)
        subprocess.run(["cp", image, image.with_name(NAME)], check=True)
    finally:
        lab.ask("resume", node=node)


def put_back(site: Site, node: str, *, only_data: bool) -> None:
    """Shut the node down, and replace its disk. `only_data`: Vigil's STATE_DIR stays, as if on a system disk."""
    image = site.lab.lab.disk(node)
    site.lab.ask("power-off", node=node)
    if only_data:
        with tempfile.TemporaryDirectory() as place:
            script = ["sh", "-ec", _KEEP_STATE, "sh", image.with_name(NAME), image, place]
            subprocess.run(["unshare", "--mount", *script], check=True)
    image.with_name(NAME).replace(image)
