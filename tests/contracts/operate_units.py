"""Runs operations of units with one runner, as a daemon does. It answers each line `ACTION UNIT` in JSON."""

import asyncio
import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.types import AgentId, Operation


async def main() -> None:
    runner = Runner(AgentPaths())
    while line := await asyncio.to_thread(sys.stdin.readline):
        action, unit = line.split()
        agent, parameters = AgentId("systemd", "", unit), {}
        if action.startswith("check-"):
            agent, action = AgentId("ocf", "vigil", "ServiceCheck"), action.removeprefix("check-")
            parameters = {"check": "test -e /run/answers", "units": unit, "fall": "1", "warmup": "900"}
        times = {"timeout_ms": 60_000, "interval_ms": 10_000 if action == "monitor" else 0}
        result = await runner.run(Operation(agent, action.replace("probe", "monitor"), unit, parameters, **times))
        print(json.dumps([int(result.rc), result.exit_reason, result.stderr]), flush=True)  # noqa: T201


if __name__ == "__main__":
    asyncio.run(main())
