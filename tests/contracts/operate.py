"""Runs agents for a test: `operate.py FOLDER [TIMEOUT_MS]` reads [AGENT, ACTION, PARAMETERS] lists as JSON.

It prints each result. The agents are those of FOLDER, those of this machine and ours. The program may run in another
machine's namespaces.
"""

import asyncio
import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))

from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.types import AgentId, Operation


async def main(folder: Path, wanted: list[tuple[str, str, dict[str, str]]], timeout_ms: int = 20_000) -> None:
    runner = Runner(AgentPaths(ocf_search=(folder,), rsctmp=folder / "state"))
    for number, (agent, action, parameters) in enumerate(wanted):
        operation = Operation(AgentId.parse(agent), action, f"r{number}", parameters, timeout_ms=timeout_ms)
        result = await runner.run(operation)
        print(json.dumps({"rc": int(result.rc), "status": result.status.name, "reason": result.exit_reason}))  # noqa: T201


if __name__ == "__main__":
    asyncio.run(main(Path(sys.argv[1]), json.load(sys.stdin), *map(int, sys.argv[2:])))
