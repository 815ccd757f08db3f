"""Replaces `docker` and `podman` where no container engine runs. It implements the commands that the agents of bundles
use, with real namespaces.

A container has its own processes, mounts, host name and network (a cable to its host; `-p` leads connections there).
Its files are those of the machine, apart from /run, /etc, /var and what `-v` names. The state of the containers is in
/run/containers-standin, so it is gone after a power cut.
"""

import argparse
import contextlib
import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

FOLDER = Path("/run/containers-standin")
NO_SUCH = 125
SETUP = """
set -e
mount -t tmpfs tmpfs /mnt
{held}
for folder in etc var; do
    mkdir -p /mnt/$folder/changes /mnt/$folder/work
    mount -t overlay -o lowerdir=/$folder,upperdir=/mnt/$folder/changes,workdir=/mnt/$folder/work overlay /$folder
done
mount -t tmpfs tmpfs /run
{placed}
hostname {host}
while ! ip link show eth0 >/dev/null 2>&1; do sleep 0.01; done
ip link set lo up
ip address add {inside}/30 dev eth0
ip link set eth0 up
ip route add default via {outside}
exec "$@"
"""


def sh(*words: str, text: str | None = None) -> None:
    subprocess.run(words, check=True, input=text, text=True, stdout=subprocess.DEVNULL)


def say(text: str) -> None:
    sys.stdout.write(f"{text}\n")


def complain(text: str) -> None:
    sys.stderr.write(f"{text}\n")


def known(name: str) -> dict[str, int] | None:
    path = FOLDER / f"{name}.json"
    return json.loads(path.read_text()) if path.exists() else None


def runs(name: str) -> bool:
    found = known(name)
    if found is None:
        return False
    try:
        return Path(f"/proc/{found['init']}/stat").read_text().rpartition(")")[2].split()[0] not in "ZX"
    except OSError:  # The process may end at any moment, also between open and read.
        return False


def run(words: list[str]) -> int:
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("-d", action="store_true", required=True)
    for name in ("--name", "-h", "--restart", "--net"):
        parser.add_argument(name, required=name == "--name")
    for name in ("-e", "-v", "-p", "--add-host"):
        parser.add_argument(name, action="append", default=[])
    parser.add_argument("image")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    given = parser.parse_args(words)
    if known(given.name) is not None:
        complain(f"the name {given.name} is in use")
        return NO_SUCH
    FOLDER.mkdir(exist_ok=True)
    taken = {json.loads(path.read_text())["number"] for path in FOLDER.glob("*.json")}
    number = min(set(range(60)) - taken)
    outside, inside = f"172.31.0.{4 * number + 1}", f"172.31.0.{4 * number + 2}"
    held, placed = _mounts(given.v)
    script = SETUP.format(held=held, placed=placed, host=given.h or given.name, inside=inside, outside=outside)
    # The image has Vigil installed.
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    environment = {**os.environ, "PATH": path, **dict(each.split("=", 1) for each in given.e)}
    log = (FOLDER / f"{given.name}.log").open("ab")
    isolated = ["unshare", "--net", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"]
    process = subprocess.Popen(
        [*isolated, "sh", "-c", script, "sh", *given.command],
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=log,
        stderr=log,
        start_new_session=True,
    )
    children = Path(f"/proc/{process.pid}/task/{process.pid}/children")
    while not (found := children.read_text().split()):
        time.sleep(0.005)
    init = int(found[0])
    sh("ip", "link", "add", f"ct{number}", "type", "veth", "peer", "name", "eth0", "netns", str(init))
    sh("ip", "address", "add", f"{outside}/30", "dev", f"ct{number}")
    sh("ip", "link", "set", f"ct{number}", "up")
    rules = ""
    for each in given.p:
        port, target = each.rsplit(":", 2)[-2:]
        address = each[: -len(f":{port}:{target}")] if each.count(":") == 2 else ""
        where = f"ip daddr {address} " if address else "fib daddr type local "
        rules += f"{where}tcp dport {port} dnat to {inside}:{target}\n"
    Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
    table = f"ct{number}"
    hooks = "".join(
        f"chain {hook} {{ type nat hook {hook} priority -100; {rules} }}\n" for hook in ("prerouting", "output")
    )
    sh("nft", "-f", "-", text=f"table ip {table}\ndelete table ip {table}\ntable ip {table} {{ {hooks} }}\n")
    (FOLDER / f"{given.name}.json").write_text(json.dumps({"init": init, "number": number}))
    say(given.name)
    return 0


def _mounts(wanted: list[str]) -> tuple[str, str]:
    """Return the commands that save each mount's source before the container gets its own /run, and those that mount
    it.
    """
    held, placed = "", ""
    for number, each in enumerate(wanted):
        source, target, *_ = each.split(":")
        make = "mkdir -p" if Path(source).is_dir() else "touch"
        held += f"{make} /mnt/{number}; mount --bind {source} /mnt/{number}\n"
        placed += f"mkdir -p $(dirname {target}); {make} {target}; mount --bind /mnt/{number} {target}\n"
    return held, placed


def end(name: str, limit_s: float) -> int:
    found = known(name)
    if found is None:
        return NO_SUCH
    deadline = time.monotonic() + limit_s
    with contextlib.suppress(ProcessLookupError):
        if runs(name) and limit_s:
            os.kill(found["init"], signal.SIGTERM)
        while runs(name):
            if time.monotonic() >= deadline:
                os.kill(found["init"], signal.SIGKILL)
            time.sleep(0.01)
    return 0


def main(words: list[str]) -> int:
    command, rest = words[0], words[1:]
    name = rest[-1] if rest else ""
    match command:
        case "version" | "pull" | "image":
            return 0
        case "images":
            say("REPOSITORY TAG\nvigil latest")
            return 0
        case "run":
            return run(rest)
        case "inspect":
            if known(name) is None:
                complain(f"Error: No such container: {name}")
                return 1
            say("true" if runs(name) else "false")
            return 0
        case "exec" if rest == ["--help"]:
            return 0
        case "exec":
            if known(rest[0]) is None:
                return NO_SUCH
            if not runs(rest[0]):
                return 126
            target = str(known(rest[0])["init"])  # type: ignore[index]
            return subprocess.run(["nsenter", "-a", "-t", target, *rest[1:]]).returncode
        case "stop" | "kill":
            limit = next((float(each[3:]) for each in rest if each.startswith("-t=")), 10.0)
            return end(name, limit if command == "stop" else 0)
        case "rm":
            (FOLDER / f"{name}.json").unlink(missing_ok=True)
            return 0
    complain(f"{command}: not known here")
    return NO_SUCH


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
