"""Run the keeper: the process that owns a lab's network and power, like a machine room.

On LAB/keeper.sock it answers the requests of `crm lab`, one JSON line each. On TCP it is the power switch that fencing
uses (`fencing/plugins/fence_vigil_lab`). The answer to `{"action": "off", "plug": "n2"}` is `{"ok": true, "state":
"off"}`. It is only sent after every process of the node has verifiably ended. In a lab with a provider, the mock of
its API takes the place of that switch (`provider.site`).

The keeper runs inside the network namespace that `crm lab up` created for it. When it ends, for whatever reason, the
kernel removes the network, and every node notices the loss of the keeper. The request `crash` cuts a node's power at
once. `power-off` first presses the power button, and waits for a clean end.
"""

import argparse
import asyncio
import contextlib
import json
import os
import shutil
import signal
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from crm.shell.lab import layout, machine, one_process
from crm.shell.lab.disk_images import ImageChange
from crm.shell.lab.layout import Isolation, Lab, LabError, TieBreaker
from crm.shell.lab.machine import MachineNode
from crm.shell.lab.node_init import STOP_LIMIT_S
from crm.shell.lab.probe import INTERVAL_MS, Probe
from crm.shell.lab.process import ProcessNode, Relay
from crm.shell.lab.provider.site import Site
from crm.shell.lab.quorum_disk import QuorumDiskFault
from crm.shell.lab.volatile_disk import DiskFault
from crm.shell.lab.watchdog import Watchdog

LINE_LIMIT = 1 << 20
HELLO_LIMIT_S = 60.0
"""Time limit for the start of a node's process 1. It may take long on a busy machine."""
CLEAN_STOP_LIMIT_S = STOP_LIMIT_S + 10.0
"""Time limit in seconds for the clean end of a node. The node's process 1 gives up earlier, after STOP_LIMIT_S."""
REBOOT_PAUSE_S = 0.2  # Pause in seconds between off and on of a power cycle.

Reply = dict[str, Any]


def _peer_pid(writer: asyncio.StreamWriter) -> int:
    """Return the client's process id, as the keeper's PID namespace numbers it."""
    sock: socket.socket = writer.get_extra_info("socket")
    pid, _, _ = struct.unpack("3i", sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i")))
    return int(pid)


class Keeper:
    """Controls the power of all nodes of a lab, and the network between them."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        kind: type[MachineNode] | type[ProcessNode]
        kind = MachineNode if lab.isolation is Isolation.MACHINE else ProcessNode
        self.nodes: dict[str, MachineNode | ProcessNode] = {name: kind(lab, name) for name in lab.machines}
        self.site = Site(lab, self._switch_for_provider) if lab.provider else None
        if self.site:
            self.nodes = dict(self.site.nodes)
        self.locks = {name: asyncio.Lock() for name in lab.machines}
        self.hellos: dict[str, asyncio.Future[None]] = {}
        self.consoles: dict[str, asyncio.StreamWriter] = {}
        self.relays: list[tuple[str, str, Relay]] = []
        self.probes: dict[str, Probe] = {}
        self.ended = asyncio.Event()
        self.power_log: list[dict[str, Any]] = []
        self.loss_percent = 0
        self.watchdogs: dict[str, Watchdog] = {}
        self._resets: set[asyncio.Task[None]] = set()
        self.arbiter: asyncio.subprocess.Process | None = None
        self._commands: dict[str, Callable[[Reply], Awaitable[Reply]]] = {
            "status": self._status,
            "power-on": self._power_on,
            "power-off": self._power_off,
            "crash": self._crash,
            "crash-all": self._crash_all,
            "pause": self._pause,
            "hang": self._hang,
            "resume": self._resume,
            "stop-vigild": self._tell_init,
            "start-vigild": self._tell_init,
            "partition": self._partition,
            "heal": self._heal,
            "loss": self._loss,
            "cable": self._cable,
            "disk": self._disk,
            "quorum-disk": self._quorum_disk,
            "pids": self._pids,
            "arbiter-stop": self._arbiter_stop,
            "arbiter-start": self._arbiter_start,
            "probe-start": self._probe_start,
            "probe-report": self._probe_report,
            "fetch": self._fetch,
            "shutdown": self._shutdown,
            **(self.site.commands if self.site else {}),
        }

    # --- start -------------------------------------------------------------------------------------------------------

    async def open(self) -> None:
        if self.site:
            await self.site.open()
        elif self.lab.isolation is Isolation.MACHINE:
            await machine.build_network()
        else:
            await self._open_relays()
        if self.lab.tie_breaker is TieBreaker.ARBITER:
            await self._arbiter_start({})
        if self.lab.watchdog_ms:
            for name in self.lab.nodes:
                self.watchdogs[name] = Watchdog(self.lab.watchdog(name), lambda name=name: self._bark(name))  # type: ignore[misc]
        if not self.site:
            await asyncio.start_server(self._serve_power, self.lab.power_address, self.lab.power_port())
        await asyncio.start_unix_server(self._serve, str(self.lab.keeper_socket), limit=LINE_LIMIT)

    async def _open_relays(self) -> None:
        for sender in self.lab.nodes:
            for receiver in self.lab.nodes:
                if sender != receiver:
                    port, target = self.lab.relay_port(sender, receiver), self.lab.listen_port(receiver)
                    relay = Relay(port, target, lambda a=sender, b=receiver: self._linked(a, b))  # type: ignore[misc]
                    await relay.open()
                    self.relays.append((sender, receiver, relay))
            await asyncio.start_server(
                lambda _, writer, node=sender: self._answer_ping(node, writer),  # type: ignore[misc]
                "127.0.0.1",
                self.lab.ping_port(sender),
            )

    def _linked(self, a: str, b: str) -> bool:
        return self.nodes[a].part == self.nodes[b].part

    def _answer_ping(self, node: str, writer: asyncio.StreamWriter) -> None:
        """Answer a ping of the tie-breaker, with process isolation. Reset the connection if the node is cut off."""
        if self.nodes[node].part != 0:
            writer.transport.abort()
        else:
            writer.close()

    async def close(self) -> None:
        for probe in self.probes.values():
            await probe.stop()
        if self.site:
            await self.site.close()
        await asyncio.gather(*(self._cut_power(name) for name in self.nodes))
        await self._arbiter_stop({})

    # --- commands ---------------------------------------------------------------------------------------------------

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        keep = False
        try:
            while line := await reader.readline():
                request = json.loads(line)
                if request.get("do") == "hello":
                    await self._hello(request["node"], reader, writer)
                    keep = True
                    return
                writer.write(json.dumps(await self._answer(request)).encode() + b"\n")
                await writer.drain()
        except (ConnectionError, ValueError) as error:
            print(f"keeper: a client's connection ended: {error}", flush=True)
        finally:
            if not keep:
                writer.close()

    async def _answer(self, request: Reply) -> Reply:
        command = self._commands.get(str(request.get("do")))
        if command is None:
            return {"ok": False, "error": f"unknown command {request.get('do')!r}"}
        node = request.get("node")
        if node is not None and node not in self.nodes:
            return {"ok": False, "error": f"there is no node {node!r}; there are {', '.join(self.nodes)}"}
        try:
            return {"ok": True} | await command(request)
        except (LabError, RuntimeError, OSError, TimeoutError) as error:
            return {"ok": False, "error": str(error) or type(error).__name__}

    async def _hello(self, name: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Connect the cables of a node whose process 1 has just started.

        The connection stays open. When it closes, the node knows that the keeper has ended.
        """
        cables = await self.nodes[name].plug_in(_peer_pid(writer))
        writer.write(json.dumps({"cables": cables}).encode() + b"\n")
        await writer.drain()
        self.consoles[name] = writer
        waiting = self.hellos.pop(name, None)
        if waiting is not None and not waiting.done():
            waiting.set_result(None)
        await reader.read()
        writer.close()

    async def _status(self, _: Reply) -> Reply:
        nodes = {
            name: {"power": "on" if node.powered else "off", "part": node.part, "pid": node.init_pid}
            for name, node in self.nodes.items()
        }
        return {"nodes": nodes, "power_log": self.power_log, "loss_percent": self.loss_percent}

    async def _switch_on(self, name: str) -> None:
        """Switch a node on. The caller holds the node's lock."""
        node = self.nodes[name]
        if node.powered:
            return
        await self._cut_power(name)  # A node that ended by itself may have left cables and processes.
        run_dir = self.lab.run_dir(name)
        shutil.rmtree(run_dir, ignore_errors=True)
        run_dir.mkdir(mode=0o755, parents=True)
        up = self.hellos[name] = asyncio.get_running_loop().create_future()
        await node.power_on()
        try:
            async with asyncio.timeout(HELLO_LIMIT_S):
                await up
        except TimeoutError:
            said = self._last_line(name)
            raise LabError(f"{name} did not come up within {HELLO_LIMIT_S:.0f} s{said}") from None

    def _last_line(self, name: str) -> str:
        """Return the last line that a node's process 1 has printed, for an error message."""
        try:
            lines = (self.lab.node_folder(name) / "console.log").read_text(errors="replace").strip().splitlines()
        except OSError:
            lines = []
        return f"; the last it said: {lines[-1]}" if lines else ""

    async def _power_on(self, request: Reply) -> Reply:
        async with self.locks[request["node"]]:
            await self._switch_on(request["node"])
        return {}

    async def _crash(self, request: Reply) -> Reply:
        at = time.time()
        async with self.locks[request["node"]]:
            if problem := await self._cut_power(request["node"]):
                raise LabError(problem)
        return {"at": at, "gone_at": time.time()}

    async def _crash_all(self, _: Reply) -> Reply:
        """Cut the power of all machines at once, so that none can react to the loss of another one."""
        at = time.time()
        async with contextlib.AsyncExitStack() as held:
            for lock in self.locks.values():
                await held.enter_async_context(lock)
            problems = await asyncio.gather(*map(self._cut_power, self.nodes))
        if any(problems):
            raise LabError("; ".join(filter(None, problems)))
        return {"at": at, "gone_at": time.time()}

    async def _power_off(self, request: Reply) -> Reply:
        node = self.nodes[request["node"]]
        async with self.locks[request["node"]]:
            if node.powered and node.init_pid is not None:
                node.press_power_button()
                try:
                    async with asyncio.timeout(CLEAN_STOP_LIMIT_S):
                        await node.wait_ended()
                except TimeoutError:
                    raise LabError(
                        f"{request['node']} has not stopped within {CLEAN_STOP_LIMIT_S:.0f} s; its power is still on "
                        f"(crm lab crash {request['node']} cuts it)"
                    ) from None
            await self._cut_power(request["node"])
        return {}

    async def _pause(self, request: Reply) -> Reply:
        pids = self.nodes[request["node"]].pids()
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGSTOP)
        return {"stopped": len(pids), "at": time.time()}

    async def _hang(self, request: Reply) -> Reply:
        node = self.nodes[request["node"]]
        if not node.powered:
            raise LabError(f"{request['node']} is off")
        processes = one_process.describe(pid for pid in node.pids() if pid != node.init_pid)
        found = one_process.choose(processes, request["process"])
        os.kill(found.pid, signal.SIGSTOP)
        return {"pid": found.own_pid, "name": found.name, "at": time.time()}

    async def _resume(self, request: Reply) -> Reply:
        node = self.nodes[request["node"]]
        pids = node.pids()
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGCONT)
        if isinstance(node, machine.MachineNode):
            node.continue_callers()
        return {"resumed": len(pids), "at": time.time()}

    async def _tell_init(self, request: Reply) -> Reply:
        console = self.consoles.get(request["node"])
        if console is None or not self.nodes[request["node"]].powered:
            raise LabError(f"{request['node']} is off")
        console.write(json.dumps({"do": request["do"]}).encode() + b"\n")
        await console.drain()
        return {}

    async def _partition(self, request: Reply) -> Reply:
        """Cut the named nodes off from the rest. They still reach each other. The ping node stays with the rest."""
        cut = list(request["nodes"])
        unknown = [name for name in cut if name not in self.nodes]
        if unknown:
            raise LabError(f"there is no node {', '.join(unknown)}; there are {', '.join(self.nodes)}")
        taken = {node.part for node in self.nodes.values()}
        part = next((number for number in range(1, machine.LAN_BRIDGES) if number not in taken), None)
        if part is None:
            raise LabError(f"the network is already in {machine.LAN_BRIDGES} parts; heal it first")
        at = time.time()
        await self._replug(dict.fromkeys(cut, part))
        return {"part": part, "at": at}

    async def _heal(self, _: Reply) -> Reply:
        at = time.time()
        await self._replug(dict.fromkeys(self.nodes, 0))
        if self.loss_percent:
            await self._set_loss(0)
        return {"at": at}

    async def _replug(self, parts: dict[str, int]) -> None:
        await asyncio.gather(*(self._plug(name, part) for name, part in parts.items()))
        for sender, receiver, relay in self.relays:
            if not self._linked(sender, receiver):
                relay.cut()

    async def _plug(self, name: str, part: int) -> None:
        """Connect a node to a part of the network. Wait for a node that is being switched off or on."""
        async with self.locks[name]:
            await self.nodes[name].replug(part)

    async def _loss(self, request: Reply) -> Reply:
        await self._set_loss(int(request["percent"]))
        return {}

    async def _set_loss(self, percent: int) -> None:
        """Drop this percentage of packets at random on the whole network, in both directions of each cable."""
        if self.lab.isolation is not Isolation.MACHINE:
            raise LabError("packet loss needs machine isolation")
        if not 0 <= percent <= 100:
            raise LabError(f"loss is 0 to 100 percent, got {percent}")
        if self.site:
            self.site.loss_percent = self.loss_percent = percent
            await self.site.route()
            return
        with contextlib.suppress(RuntimeError):
            await machine.command("nft", "delete", "table", "bridge", "loss")
        if percent:
            await machine.command(
                "nft",
                "add table bridge loss; "
                "add chain bridge loss c { type filter hook prerouting priority 0 ; } ; "
                f"add rule bridge loss c numgen random mod 100 < {percent} drop",
            )
        self.loss_percent = percent

    async def _cable(self, request: Reply) -> Reply:
        """Connect the node's cluster cable at the switch if `up` is true, else disconnect it."""
        if self.lab.isolation is not Isolation.MACHINE:
            raise LabError("a cable needs machine isolation")
        if not self.nodes[request["node"]].powered:
            raise LabError(f"{request['node']} is off; it boots with its cable plugged in")
        if self.site:
            await self.site.set_cable(request["node"], up=request["up"])
        else:
            await machine.command("ip", "link", "set", f"lan-{request['node']}"[:15], "up" if request["up"] else "down")
        return {}

    async def _disk(self, request: Reply) -> Reply:
        node = self.nodes[request["node"]]
        if not isinstance(node, MachineNode):
            raise LabError("a disk that can fail needs machine isolation")
        async with self.locks[request["node"]]:
            if request["fault"] in ImageChange:
                await node.change_image(ImageChange(request["fault"]))
            else:
                await node.break_disk(DiskFault(request["fault"]))
        return {"at": time.time()}

    async def _quorum_disk(self, request: Reply) -> Reply:
        """Give the quorum disk a fault for one node, or for all."""
        nodes = [self.nodes[name] for name in ([request["node"]] if request.get("node") else self.lab.nodes)]
        paths = [node.quorum_disk for node in nodes if isinstance(node, MachineNode) and node.quorum_disk]
        if not paths:
            raise LabError(
                "there is no quorum disk that can fail (crm lab up --tie-breaker qdisk --forgetting-disks, "
                "on a machine with /dev/fuse)"
            )
        for path in paths:
            path.suffer(QuorumDiskFault(request["fault"]))
        return {"at": time.time()}

    async def _pids(self, request: Reply) -> Reply:
        return {"pids": self.nodes[request["node"]].pids()}

    # --- the network arbiter ------------------------------------------------------------------------------------------

    async def _arbiter_start(self, _: Reply) -> Reply:
        """Start `vigil-arbiter` on the network of the power switch, as if it ran on another machine."""
        lab = self.lab
        if lab.tie_breaker is not TieBreaker.ARBITER:
            raise LabError("this lab has no arbiter (crm lab up --tie-breaker arbiter)")
        if self.arbiter is not None and self.arbiter.returncode is None:
            return {}
        words = ["run", "--dir", str(lab.arbiter_folder), "--log-file", str(lab.arbiter_folder / "log")]
        place = ["--listen", lab.power_address, "--port", str(lab.arbiter_port())]
        self.arbiter = await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "messaging.arbiter", *words, *place),
            stdin=subprocess.DEVNULL,
            preexec_fn=machine.die_with_parent,
        )
        return {}

    async def _arbiter_stop(self, _: Reply) -> Reply:
        """Cut the arbiter's power."""
        if self.arbiter is not None and self.arbiter.returncode is None:
            self.arbiter.kill()
            await self.arbiter.wait()
        return {}

    # --- a client of the service --------------------------------------------------------------------------------------

    async def _probe_start(self, request: Reply) -> Reply:
        name = str(request.get("name", "probe"))
        if name in self.probes:
            await self.probes[name].stop()
        interval_ms = int(request.get("interval_ms", INTERVAL_MS))
        probe = Probe(request["address"], int(request["port"]), request.get("device"), interval_ms)
        self.probes[name] = probe
        probe.start()
        return {}

    async def _probe_report(self, request: Reply) -> Reply:
        """Return when the service answered the probe, and from which node, since the wall-clock time `since`.

        The probe continues unless `stop` is true.
        """
        probe = self.probes.get(str(request.get("name", "probe")))
        if probe is None:
            raise LabError("no such probe is running")
        if request.get("stop"):
            await probe.stop()
        since = float(request.get("since", 0.0))
        answers = [(answer.at, answer.node) for answer in probe.answers if answer.at >= since]
        return {"answers": answers, "failures": probe.failures}

    async def _fetch(self, request: Reply) -> Reply:
        probe = Probe(request["address"], int(request["port"]), request.get("device"))
        return {"node": await probe.fetch(), "at": time.time()}

    async def _shutdown(self, _: Reply) -> Reply:
        await self.close()
        asyncio.get_running_loop().call_later(0.01, self.ended.set)
        return {}

    # --- the power switch ---------------------------------------------------------------------------------------------

    async def _serve_power(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            line = await reader.readline()
            if line:
                reply = await self._power(json.loads(line))
                writer.write(json.dumps(reply).encode() + b"\n")
                await writer.drain()
        except (ConnectionError, ValueError) as error:
            print(f"keeper: power switch: {error}", flush=True)
        finally:
            writer.close()

    async def _power(self, request: Reply) -> Reply:
        action, plug = request.get("action"), request.get("plug")
        if action in ("monitor", "list"):
            return {"ok": True, "plugs": list(self.nodes)}
        if plug not in self.nodes:
            return {"ok": False, "error": f"there is no plug {plug!r}"}
        name, node = str(plug), self.nodes[str(plug)]
        if action == "status":
            return {"ok": True, "state": "on" if node.powered else "off"}
        if action not in ("on", "off", "reboot"):
            return {"ok": False, "error": f"unknown action {action!r}"}
        async with self.locks[name]:
            if action in ("off", "reboot"):
                await self._cut_power(name)
            self.power_log.append({"at": time.time(), "action": action, "plug": name})
        if action == "on":
            await self._power_on({"node": name})
        elif action == "reboot":
            task = asyncio.create_task(self._start_again(name))
            task.add_done_callback(lambda done: done.exception())
        return {"ok": True, "state": "off" if action == "off" else "on"}

    async def _switch_for_provider(self, name: str, on: bool, caller: str) -> None:
        async with self.locks[name]:
            await (self._switch_on(name) if on else self._cut_power(name))
            self.power_log.append({"at": time.time(), "action": "on" if on else "off", "plug": name, "by": caller})

    def _bark(self, name: str) -> None:
        """Reset a node whose watchdog was not fed in time."""
        task = asyncio.create_task(self._reset(name))
        self._resets.add(task)
        task.add_done_callback(self._resets.discard)

    async def _reset(self, name: str) -> None:
        async with self.locks[name]:
            if not self.nodes[name].powered:
                return
            await self._cut_power(name)
            self.power_log.append({"at": time.time(), "action": "watchdog", "plug": name})
        await self._start_again(name)

    async def _cut_power(self, name: str) -> str:
        """Cut a node's power. The caller holds the node's lock. The watchdog is off while the node has no power.

        Return the problem if the node's disk should have forgotten, and has not. That must not fail a fencing.
        """
        problem = ""
        if name in self.watchdogs:
            self.watchdogs[name].off()
        try:
            await self.nodes[name].power_off()
        except LabError as error:
            problem = str(error)
            print(f"keeper: {problem}", flush=True)
        if name in self.watchdogs:
            self.watchdogs[name].drain()
        return problem

    async def _start_again(self, name: str) -> None:
        await asyncio.sleep(REBOOT_PAUSE_S)
        await self._power_on({"node": name})


async def _run(lab: Lab, ready: int) -> None:
    keeper = Keeper(lab)
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, keeper.ended.set)
    try:
        await keeper.open()
        os.write(ready, b"ready")
        os.close(ready)
        await keeper.ended.wait()
    finally:
        await keeper.close()


def _detach() -> int:
    """Continue in a child process. The parent ends when the child is ready (exit code 0) or has failed (1).

    Return the file descriptor to which the child must write `ready`.
    """
    read, write = os.pipe()
    if os.fork() > 0:
        os.close(write)
        os._exit(0 if os.read(read, 16) == b"ready" else 1)
    os.close(read)
    os.setsid()
    return write


def main() -> None:
    parser = argparse.ArgumentParser(description="the machine room of one lab; started by crm lab up")
    parser.add_argument("--lab", required=True)
    lab = layout.load(Path(parser.parse_args().lab).name)
    ready = _detach()
    lab.keeper_pid.write_text(f"{os.getpid()}\n", encoding="ascii")
    asyncio.run(_run(lab, ready))


if __name__ == "__main__":
    main()
