"""`crm lab shell`: the prompt of the user's own shell names the node."""

import os
import shutil
import subprocess

import pytest

from crm.shell.commands import lab


@pytest.mark.parametrize("name", ["bash", "sh"])
def test_the_prompt_names_the_node_and_the_folder(name: str) -> None:
    shell = shutil.which(name)
    assert shell is not None
    ran = subprocess.run(
        [shell, "-i"],
        input="cd /usr\n",
        env=os.environ | lab.prompt_environment(shell, "n7"),
        text=True,
        capture_output=True,
        check=True,
    )
    last = ran.stderr.rpartition("[n7] ")[2]
    assert "/usr" in last, ran.stderr
