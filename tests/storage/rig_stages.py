"""Gives a test its machines, in the state that a list of stages leads to.

Emulation is slow, so each stage runs once and leaves a snapshot. Image and snapshots are deleted after the run. If
VIGIL_RIG_HOME names a folder, they stay there for the next run, and a failed test leaves the snapshot `failed`.

A test that needs only DRBD asks for User-mode Linux, where the stages run each time. It gets the emulator if that
kernel cannot be had or does not boot on this host, or if VIGIL_RIG_EMULATED is set.
"""

import atexit
import contextlib
import os
import secrets
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from pathlib import Path

import pytest
import rig_image
from rig import NODES, Rig, until

MARKS = [
    pytest.mark.needs("root", "namespaces", "emulator", "mmdebstrap", "qemu-img", "ssh", "/dev/net/tun", "commit:HEAD"),
    pytest.mark.timeout(3600),  # The first of several counts, so a longer limit has to stand before these marks.
]
KEPT = os.environ.get("VIGIL_RIG_HOME")
BOOT_S = 180
POWER = """
primitive power stonith:fence_rig params pcmk_host_list="n1 n2" pcmk_delay_base="n1:15s;n2:0s" op monitor interval=600s
property stonith-action=off stonith-timeout=300s
rsc_defaults resource-stickiness=100
op_defaults timeout=600s
"""
"""A fenced machine stays off, which saves a boot. If both nodes want to fence, n1 has a head start."""


@cache
def home() -> Path:
    if KEPT:
        return Path(KEPT).resolve()
    made = Path(tempfile.mkdtemp(prefix="rig-", dir="/var/tmp"))
    atexit.register(shutil.rmtree, made)
    return made


@cache
def user_mode_files() -> Path | str:
    """Return the files of User-mode Linux if it boots here, else ""."""
    if os.environ.get("VIGIL_RIG_EMULATED"):
        return ""
    rig = Rig(home())
    rig_image.build(rig.image)
    try:
        rig.up(os.getpid(), files := rig_image.unpacked("user-mode"))
        rig.on("n3")
        until(lambda: not rig.running() or rig.attempt("n3", "true").returncode == 0, "n3 boots", BOOT_S)
        rig.run("n3", "modprobe -a drbd loop")
    except AssertionError as error:
        sys.stdout.write(f"The emulator takes the place of User-mode Linux: {error}\n")
        return ""
    finally:
        rig.down()
    return files


@contextlib.contextmanager
def machines(*stages: Callable[[Rig], object], user_mode: bool = False) -> Iterator[Rig]:
    rig, files = Rig(home()), user_mode_files() if user_mode else ""
    rig_image.build(rig.image)
    names = ["-".join(stage.__name__ for stage in stages[: count + 1]) for count in range(len(stages))]
    saved = (count + 1 for count, name in enumerate(names) if (rig.snapshots / name).exists() and not files)
    done = max(saved, default=0)
    try:
        rig.up(os.getpid(), files)
        if done:
            rig.load(names[done - 1])
        for stage, name in zip(stages[done:], names[done:], strict=True):
            stage(rig)
            if not files:
                rig.save(name)
        yield rig
    except BaseException:
        if KEPT and not files:
            rig.save("failed")
        _show_logs(rig)
        raise
    finally:
        rig.down()


def _show_logs(rig: Rig) -> None:
    for file in sorted((*rig.folder.glob("*.log"), *rig.folder.glob("*.console"))):
        sys.stdout.write(f"== {file.name}\n{file.read_text(errors='replace')[-2000:]}\n")
    for node in rig.running():
        with contextlib.suppress(subprocess.TimeoutExpired):
            sys.stdout.write(f"== {node}\n{rig.attempt(node, 'journalctl -n 100', limit_s=60).stdout}")


def booted(rig: Rig) -> None:
    rig.boot(*NODES)
    if KEPT:
        rig.push()


def clustered(rig: Rig) -> None:
    """Form a cluster with Vigil's own messaging and a fence device."""
    start_vigil(rig)
    configure(rig, POWER.replace("n1:15s", "n1:5s") if rig.user_mode.exists() else POWER)


def start_vigil(rig: Rig, messaging: str = "vigil", more: str = "", nodes: Sequence[str] = NODES) -> None:
    """Start the daemons, with timers for a slow machine. `more` has further tables of vigil.toml."""
    text = f'[cluster]\nname = "rig"\nmessaging = "{messaging}"\n'
    deadtime_ms = 8000 if rig.user_mode.exists() else 15000
    text += f"[timers]\ndeadtime_ms = {deadtime_ms}\nvouch_ms = 90000\ninitdead_ms = 300000\n"
    text += "".join(f'[[nodes]]\nname = "{n}"\nid = {n[1]}\naddresses = ["10.77.1.{n[1]}"]\n' for n in nodes)
    key = f"(umask 077; echo 1 {secrets.token_hex(32)} > keys)"
    start = "systemctl -q enable --no-reload vigild && systemctl start vigild"
    rig.each(f"cd /etc/vigil && cat > vigil.toml && {key} && {start} && sync", text + more, nodes)
    joined(rig, nodes)


def joined(rig: Rig, nodes: Sequence[str] = NODES) -> None:
    """Wait until these nodes have joined the DC. Commands wait for the daemon: a cold start is costly."""
    for node in nodes:
        rig.wait(node, "test -S /run/vigil/crm.sock -a -S /run/vigil/warm.sock")
    rig.each("crm_node -n || true", nodes=nodes)  # starts the warm processes, all at once
    for node in nodes:
        rig.wait(node, """cibadmin -Q --xpath "//node_state[@uname='$(crm_node -n)'][@join='member']" --no-children""")


def configure(rig: Rig, statements: str, node: str = "n1") -> None:
    rig.run(node, "crm configure load update -", statements)
    settle(rig, node)


def settle(rig: Rig, node: str = "n1") -> None:
    rig.run(node, "crm cluster wait --timeout 800")
