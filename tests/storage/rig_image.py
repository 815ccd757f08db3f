"""Builds the image of the emulated machines: Debian, which is cached, and the package of this checkout."""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

PROJECT = Path(__file__).resolve().parents[2]
SCRIPTS = Path(__file__).resolve().parent / "image"
CACHE = Path(os.environ.get("VIGIL_RIG_CACHE", "/var/cache/vigil/storage"))


def call(*command: str | Path, **environment: str) -> str:
    """Run a command of this machine, which must succeed. Return its output."""
    done = subprocess.run(
        command, env=os.environ | environment, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, f"{command}: {done.stdout[-2000:]}{done.stderr[-4000:]}"
    return done.stdout


def unpacked(name: str) -> Path:
    """Return the folder that a script of image/ has filled. A change of the script gives a new one."""
    script = SCRIPTS / name
    folder, unfinished = CACHE / hashlib.sha256(script.read_bytes()).hexdigest()[:12], CACHE / "unfinished"
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not folder.exists():
            shutil.rmtree(unfinished, ignore_errors=True)
            call("unshare", "--mount", script, unfinished)  # an interrupted installation leaves no mounts
            unfinished.rename(folder)
    return folder


def sources() -> list[str]:
    names = call("git", "-C", PROJECT, "ls-files", "-co", "--exclude-standard", ":!tests").splitlines()
    return [name for name in names if (PROJECT / name).is_file()]


def build(image: Path) -> None:
    """Make the folder of an image, unless it exists. Its folder `source` has the source of the package."""
    if image.exists():
        return
    unfinished = image.with_suffix(".unfinished")
    shutil.rmtree(unfinished, ignore_errors=True)
    source = unfinished / "source"  # other tests may build a package in the checkout meanwhile
    for name in sources():
        (source / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(PROJECT / name, source / name, follow_symlinks=False)
    with ThreadPoolExecutor() as beside:
        system = beside.submit(unpacked, "debian")
        call(source / "install/dist", ARCH="amd64", FORMATS="deb", QUICK="1", SITE="no")
    (package,) = source.glob("dist/vigil_*.deb")
    call(SCRIPTS / "disk", system.result(), package, unfinished)
    unfinished.rename(image)


def pack_changes(image: Path, folder: Path) -> Path:
    """Return an archive of the product's files that differ from those in the image, with their byte code."""
    for name in sources():
        old, new = image / "source" / name, PROJECT / name
        if name.startswith(("crm/", "agents/", "fencing/", "messaging/")) and (
            not old.exists() or old.read_bytes() != new.read_bytes()
        ):
            (folder / "files" / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(new, folder / "files" / name)
    (folder / "files").mkdir(exist_ok=True)
    call(sys.executable, "-m", "compileall", "-q", "--invalidation-mode", "unchecked-hash", folder / "files")
    return Path(shutil.make_archive(str(folder / "changes"), "tar", folder / "files"))
