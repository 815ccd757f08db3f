"""The locale with which an agent starts."""

import asyncio
from pathlib import Path

import pytest

from agents.runner.core import Runner
from agents.runner.paths import AgentPaths
from agents.runner.standards.ocf import FUNCTIONS
from agents.types import AgentId, Operation

READS = ". ${OCF_ROOT}/lib/heartbeat/ocf-shellfuncs\n"
TELLS = 'echo "$LANG $LC_ALL $LC_TIME"\n'


@pytest.mark.parametrize(
    ("agent", "functions", "seen"),
    [
        (TELLS + READS, "export LC_ALL=C\n", "  de"),
        (TELLS + READS, "true\n", "xx yy de"),
        (TELLS, "export LC_ALL=C\n", "xx yy de"),
    ],
    ids=["the functions replace it", "the functions keep it", "an agent without the functions"],
)
def test_only_an_agent_whose_functions_replace_the_locale_starts_without_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, agent: str, functions: str, seen: str
) -> None:
    for name, value in (("LANG", "xx"), ("LC_ALL", "yy"), ("LC_TIME", "de")):
        monkeypatch.setenv(name, value)
    files = {"resource.d/own/db": f"#!/bin/sh\n{agent}", FUNCTIONS[0]: functions}
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    paths = AgentPaths(ocf_root=tmp_path, rsctmp=tmp_path / "rsctmp")
    result = asyncio.run(Runner(paths).run(Operation(AgentId.parse("ocf:own:db"), "monitor", "r")))
    assert result.stdout.rstrip("\n") == seen
