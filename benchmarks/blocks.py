#!/usr/bin/env python3
"""Measures the longest blocks of a crm daemon's event loop, with a configuration of many resources.

Usage: python benchmarks/blocks.py [--groups 2000] [--seconds 60] [--settled] [--busy 0] [--most 10]

Three nodes of machine isolation without fencing. Groups of five `ocf:vigil:Dummy` each are loaded, all stopped by
`target-role`; every primitive is probed on every node. Then 198 groups are started, a crm is killed and joins again,
and clients ask for status and the whole CIB. At last every primitive is changed twice. Each callback that takes longer
than 40 ms of processor time is listed, the longest first. The limit is a tenth of `vouch_ms`: 300 ms.

With --settled, the crm is killed only after all probes. The CIB then has its full size.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import labs

from crm.shell.lab import cluster
from crm.shell.lab.layout import Isolation, Lab, TieBreaker

RECORDER = Path(__file__).with_name("blocks_recorder")
MEMBERS = 5
STARTED = 198


def resources(groups: int) -> str:
    monitor = '<operations><op id="p{0}-{1}-m" name="monitor" interval="60s"/></operations>'
    one = f'<primitive id="p{{0}}-{{1}}" class="ocf" provider="vigil" type="Dummy">{monitor}</primitive>'
    return (
        "<resources>"
        + "".join(
            f"<group "
            f'id="g{group}">{_role(group, "Stopped")}{"".join(one.format(group, each) for each in range(MEMBERS))}</group>'  # noqa: E501
            for group in range(groups)
        )
        + "</resources>"
    )


def _role(group: int, role: str) -> str:
    return (
        f'<meta_attributes id="g{group}-a"><nvpair id="g{group}-t" name="target-role" '
        f'value="{role}"/></meta_attributes>'
    )


def replace_all(lab: Lab) -> None:
    """Change every primitive twice, as administrators do: with `cibadmin --replace`, and with `crm configure load`."""
    for read, write, interval in (
        (["cibadmin", "-Q", "-o", "resources"], ["cibadmin", "-R", "-o", "resources", "-p"], ('"60s"', '"61s"')),
        (["crm", "configure", "show"], ["crm", "configure", "load", "update", "-"], ("=61s", "=62s")),
    ):
        text = cluster.run(lab, "n1", read, capture_output=True, text=True).stdout
        assert interval[0] in text
        began = time.monotonic()
        cluster.run(lab, "n1", write, input=text.replace(*interval), text=True).check_returncode()
        print(f"{' '.join(write)}: done after {time.monotonic() - began:.1f} s", flush=True)


def drive(lab: Lab, groups: int, seconds: float, settled: bool) -> None:
    cluster.wait_for(lambda: cluster.online(lab) == set(lab.nodes), 60, "the cluster has not formed")
    with cluster.api(lab, "n1", timeout_s=600) as client:

        def modify(scope: str, text: str) -> None:
            began = time.monotonic()
            client.call("cib.apply", operation="modify", scope=scope, xml=text)
            print(f"{scope} changed after {time.monotonic() - began:.1f} s", flush=True)

        off = '<nvpair id="fencing" name="stonith-enabled" value="false"/>'
        modify(
            "crm_config", f'<crm_config><cluster_property_set id="options">{off}</cluster_property_set></crm_config>'
        )
        modify("resources", resources(groups))
        some = "".join(
            f'<group id="g{group}">{_role(group, "Started")}</group>' for group in range(min(groups, STARTED))
        )
        modify("resources", f"<resources>{some}</resources>")
        if settled:
            cluster.run(lab, "n1", ["crm_resource", "--wait", "--timeout", "30min"]).check_returncode()
        ends = time.monotonic() + seconds
        killed = replaced = False
        while time.monotonic() < ends:
            for node in lab.nodes[:2]:
                for words in (["crm", "status"], ["cibadmin", "--query"]):
                    cluster.run(lab, node, words, capture_output=True)
            if not replaced and time.monotonic() > ends - seconds / 4:
                replaced = True
                replace_all(lab)
            if not killed and time.monotonic() > ends - seconds / 2:
                killed = True
                os.kill(labs.processes(lab, lab.nodes)["crm"][2], signal.SIGKILL)
            time.sleep(1)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--groups", type=int, default=2000)
    parser.add_argument("--seconds", type=float, default=60)
    parser.add_argument("--settled", action="store_true", help="first wait for all probes")
    parser.add_argument("--busy", type=int, default=0, help="processes that keep a core busy meanwhile")
    parser.add_argument("--most", type=int, default=10, help="blocks to list")
    options = parser.parse_args()
    folder = labs.own_home()
    os.environ["VIGIL_BLOCKS"] = f"{folder}/seen"
    os.environ["PYTHONPATH"] = ":".join(filter(None, (str(RECORDER), os.environ.get("PYTHONPATH"))))
    Path(folder, "seen").mkdir()
    busy = [subprocess.Popen([sys.executable, "-S", "-c", "while True: pass"]) for _ in range(options.busy)]
    lab, _ = cluster.plan("blocks", nodes=3, tie_breaker=TieBreaker.NONE, isolation_wanted=Isolation.MACHINE)
    cluster.up(lab)
    try:
        drive(lab, options.groups, options.seconds, options.settled)
        events = "".join(path.read_text() for path in Path(folder).glob("blocks/*/state/events/events.jsonl"))
        lost = events.count('"event":"messaging_lost"')
        results = events.count('"event":"action_result"')
    finally:
        cluster.down("blocks")
        for each in busy:
            each.kill()
    found: list[dict[str, Any]] = [
        json.loads(line)
        for path in Path(folder, "seen").iterdir()
        if path.is_file()
        for line in path.read_text().splitlines()
    ]
    found.sort(key=lambda block: -block["cpu_ms"])
    print(
        f"{results} operations done; {len(found)} blocks; a crm was taken out of its group {lost} times; "
        f"load {os.getloadavg()[0]:.1f}"
    )
    for block in found[: options.most]:
        print(f"{block['cpu_ms']} ms of CPU, {block['wall_ms']} ms: {block['what']}")
        for stack in block["seen"]:
            print(f"    {stack}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
