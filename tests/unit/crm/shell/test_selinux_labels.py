"""The script that gives Vigil's labels to SELinux, with mocks of its programs."""

import subprocess
from pathlib import Path

import pytest

SCRIPT = Path(__file__).resolve().parents[4] / "install/scripts/labels"
INSTALL = "semodule --priority=200 --install=/usr/share/vigil/selinux/vigil.cil"
RELABEL = "restorecon -Ri /opt/my vigil /var/lib/vigil /var/lib/vigil-volumes /var/log/vigil /run/vigil"


def run(folder: Path, *words: str, **exit_codes: int) -> tuple[list[str], str]:
    """Run the script, which must succeed. Return the calls after its question for SELinux, and its warnings."""
    (log := folder / "log").touch()
    for name, code in exit_codes.items():
        (folder / name).write_text(f'#!/bin/sh\necho {name} "$@" >> {log}\nexit {code}\n')
        (folder / name).chmod(0o755)
    ran = subprocess.run([SCRIPT, *words], env={"PATH": str(folder)}, capture_output=True, text=True, check=True)
    return log.read_text().splitlines()[1:], ran.stderr


def test_the_module_is_loaded_before_the_files_get_their_labels(tmp_path: Path) -> None:
    assert run(tmp_path, "load", "/opt/my vigil", selinuxenabled=0, semodule=0, restorecon=0) == (
        [INSTALL, RELABEL],
        "",
    )


def test_a_policy_that_refuses_the_module_does_not_end_the_installation(tmp_path: Path) -> None:
    calls, said = run(tmp_path, "load", "/opt/my vigil", selinuxenabled=0, semodule=1, restorecon=1)
    assert calls == [INSTALL, RELABEL] and "crm help selinux" in said


@pytest.mark.parametrize("programs", [{}, {"selinuxenabled": 1, "semodule": 0, "restorecon": 0}])
def test_a_system_without_selinux_is_left_alone(tmp_path: Path, programs: dict[str, int]) -> None:
    assert run(tmp_path, "load", "/usr/lib/vigil", **programs) == ([], "")


@pytest.mark.parametrize("exit_code", [0, 1])
def test_the_removal_leaves_an_administrators_own_module(tmp_path: Path, exit_code: int) -> None:
    removed = (["semodule --priority=200 --remove=vigil"], "")
    assert run(tmp_path, "remove", selinuxenabled=0, semodule=exit_code) == removed
