"""Runs a Python script in an emulated machine with Debian's kernel.

A container has no watchdog and often no IPVS. The emulator has both. It has no network card, and its root is this
machine's root, read-only. `.ci/emulator-kernel` fetches the kernel; VIGIL_EMULATOR_KERNEL names another folder.
"""

import json
import shlex
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from needs import EMULATOR_KERNEL as KERNEL

PROJECT = Path(__file__).resolve().parents[2]
PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
LIMIT_S = 840
FAILED = "the script has failed"
INIT = """#!/busybox sh
for module in /*.ko; do /busybox insmod "$module"; done
/busybox mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 root /host
/busybox mount -t devtmpfs dev /host/dev
/busybox mount -t proc proc /host/proc
/busybox mount -t sysfs sys /host/sys
/busybox mount -t tmpfs run /host/run
/busybox cp /modprobe /script /host/run
echo /run/modprobe > /host/proc/sys/kernel/modprobe
exec /busybox switch_root /host /bin/sh /run/script
"""


def run(script: Path, folder: Path, devices: Sequence[str] = ()) -> dict[str, Any]:
    """Run the script as root in a new emulator, until it ends or the emulator is reset.

    Return the facts that it has printed as lines of JSON objects. The script must not fail.
    """
    (image,) = KERNEL.glob("boot/vmlinuz-*")
    told, console = folder / "told", folder / "console"
    command = [
        *("qemu-system-x86_64", "-nodefaults", "-nic", "none", "-display", "none", "-no-reboot", "-m", "512"),
        *("-kernel", str(image), "-initrd", str(_first_files(script, image.name.removeprefix("vmlinuz-"), folder))),
        # The checks of the kernel's timer and ciphers take long in an emulator, and the first fails on a busy machine.
        *("-append", "vigil-emulator console=ttyS0 quiet panic=-1 mitigations=off no_timer_check cryptomgr.notests"),
        *("-serial", f"file:{console}", "-serial", f"file:{told}"),
        *("-virtfs", "local,path=/,mount_tag=root,security_model=none,readonly=on,multidevs=remap"),
        *(word for device in devices for word in ("-device", device)),
    ]
    # Linux shares the processors among sessions. In that of pytest, the emulator would get too little beside the labs.
    subprocess.run(command, check=True, timeout=LIMIT_S, stdin=subprocess.DEVNULL, start_new_session=True)
    said = console.read_text(errors="replace")
    assert FAILED not in said and "Kernel panic" not in said, said
    return {name: value for line in told.read_text().splitlines() for name, value in json.loads(line).items()}


def _first_files(script: Path, release: str, folder: Path) -> Path:
    """Write the initial file system, which mounts the root and starts the script. Return its path."""
    files = folder / "initrd"
    (files / "host").mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox", path=PATH)), files)
    modprobe = [str(shutil.which("modprobe", path=PATH)), "-d", str(KERNEL), "-S", release]
    needed = [*modprobe, "--show-depends", "--all", "virtio_pci", "9pnet_virtio", "9p"]
    lines = subprocess.run(needed, capture_output=True, text=True, check=True).stdout.splitlines()
    for number, module in enumerate(dict.fromkeys(line.split()[1] for line in lines if line.startswith("insmod"))):
        shutil.copy(module, files / f"{number:02}.ko")
    python = shlex.join(["env", f"PATH=/run:{PATH}", f"PYTHONPATH={PROJECT}", sys.executable, "-uBS", str(script)])
    for name, text in {
        "init": INIT,
        "modprobe": f'#!/bin/sh\nexec {shlex.join(modprobe)} "$@"\n',
        "script": f"{python} > /dev/ttyS1 || echo {FAILED}\nstty sane\necho b > /proc/sysrq-trigger\n",
    }.items():
        (files / name).write_text(text)
        (files / name).chmod(0o755)
    archive = folder / "initrd.cpio"
    subprocess.run(f"./busybox find . | ./busybox cpio -o -H newc > {archive}", shell=True, cwd=files, check=True)
    return archive
