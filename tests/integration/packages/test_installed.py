"""The main job from a wheel, from an sdist and from a git URL: a service survives the death of its node.

Nothing of the checkout is used.
"""

import os
import subprocess
import sys
import sysconfig
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

pytestmark = [pytest.mark.extended, pytest.mark.needs("namespaces", "commit:HEAD"), pytest.mark.integration]

ROOT = Path(__file__).resolve().parents[3]
SDIST = "import sys; from setuptools import build_meta; print(build_meta.build_sdist(sys.argv[1]))"
SERVICE = """\
property fencing-enabled=true stonith-action=off
primitive power stonith:fence_vigil_lab params ip=10.78.0.254 ipport=6230 pcmk_host_list="n1 n2" op monitor interval=60s
primitive ip ocf:vigil:IPaddr params ip=10.77.0.100 cidr_netmask=24 op monitor interval=5s
primitive web ocf:vigil:WebServer params port=80 op monitor interval=2s
group front ip web
location at-first front 10: n1
"""
LIMIT_S = 120.0


@dataclass(frozen=True)
class Sources:
    """A clone of this checkout, and setuptools to build with."""

    clone: Path
    tools: Path

    def run(self, *words: str | Path, **more: str) -> str:
        environment = {**os.environ, "PYTHONPATH": str(self.tools), **more}
        ran = subprocess.run(words, cwd=self.clone, env=environment, capture_output=True, text=True, check=False)
        assert ran.returncode == 0, f"{words}: {ran.stdout}{ran.stderr}"
        return ran.stdout

    def installed(self, what: str | Path, environment: Path, *, used: bool, **more: str) -> Path:
        """Install Vigil and return the folder of its modules. They are compiled if `used` is true.

        The libraries come from the tests' own environment, so no test has to download them.
        """
        self.run(sys.executable, "-m", "venv", "--without-pip", environment)
        pip = (sys.executable, "-m", "pip", "--python", environment / "bin" / "python", "--disable-pip-version-check")
        compiled = () if used else ("--no-compile",)
        self.run(*pip, "install", "--quiet", "--no-deps", "--no-build-isolation", *compiled, what, **more)
        (modules,) = environment.glob("lib/python3*/site-packages")
        (modules / "libraries.pth").write_text(sysconfig.get_path("purelib") + "\n")
        return modules


@pytest.fixture(scope="module")
def sources(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sources]:
    folder = tmp_path_factory.mktemp("from")
    subprocess.run([ROOT / ".ci/lone-copy", folder / "clone"], check=True, capture_output=True)
    pip = (sys.executable, "-m", "pip", "--disable-pip-version-check")
    subprocess.run([*pip, "install", "--quiet", "--target", folder / "tools", "setuptools>=77.0.3"], check=True)
    yield Sources(folder / "clone", folder / "tools")


def files(modules: Path) -> dict[str, bytes]:
    """Return Vigil's own files in this folder of modules."""
    return {
        str(path.relative_to(modules)): path.read_bytes()
        for package in ("crm", "messaging", "agents", "fencing")
        for path in (modules / package).rglob("*")
        if path.is_file() and "__pycache__" not in path.parts
    }


def test_a_service_survives_from_wheel_sdist_and_git_url(sources: Sources, tmp_path: Path) -> None:
    pip = (sys.executable, "-m", "pip", "--disable-pip-version-check")
    sources.run(*pip, "wheel", "--quiet", "--no-deps", "--no-build-isolation", "-w", tmp_path, sources.clone)
    sources.run(sys.executable, "-c", SDIST, tmp_path)
    (wheel,), (sdist,) = tmp_path.glob("*.whl"), tmp_path.glob("*.tar.gz")
    found = {
        name: files(sources.installed(what, tmp_path / name, used=name == "url"))
        for name, what in (("wheel", wheel), ("sdist", sdist), ("url", f"git+{sources.clone.as_uri()}"))
    }
    tracked = sources.run("git", "ls-files", "crm", "messaging", "agents", "fencing", ":!crm/simulator").splitlines()
    assert [name for name in tracked if name not in found["url"]] == []
    for name in found:
        assert (tmp_path / name / "share/man/man8/vigil.8").exists()
        assert (tmp_path / name / "share/bash-completion/completions/vigil.bash").exists()
    # All three installations have the same files, so one run is enough.
    assert found["wheel"] == found["sdist"] == found["url"]
    assert "Remedy:" in sources.run(tmp_path / "url/bin/crm", "help", "no-quorum")
    main_job(tmp_path / "url" / "bin" / "crm", sources)


@pytest.mark.needs("cc")
@pytest.mark.parametrize(("compiler", "beginning"), [("cc", b"\x7fELF"), ("no-such-compiler", b"#!")])
def test_pip_compiles_the_commands_if_it_can(sources: Sources, tmp_path: Path, compiler: str, beginning: bytes) -> None:
    sources.installed(sources.clone, tmp_path / "with blank", used=False, CC=compiler)
    link = tmp_path / "crm_error"
    link.symlink_to(tmp_path / "with blank/bin/crm_error")
    assert link.read_bytes().startswith(beginning)
    assert sources.run(link, "0", VIGIL_RUN_DIR=str(tmp_path)) == "OK\n"


def main_job(crm: Path, sources: Sources) -> None:
    home = tempfile.mkdtemp(prefix="vi", dir="/tmp")  # short: the paths of Unix sockets are limited

    def lab(*words: str) -> str:
        return sources.run(crm, "lab", *words, VIGIL_LAB_HOME=home, PYTHONPATH="")

    def wait(text: str, *words: str) -> None:
        deadline = time.monotonic() + LIMIT_S
        while text not in (said := lab(*words)):
            assert time.monotonic() < deadline, said

    lab("up")
    try:
        lab("run", "n1", "--", "sh", "-c", f"crm configure load update - <<'X'\n{SERVICE}X\n")
        wait("n1", "run", "n2", "--", "crm", "resource", "status", "web")
        lab("crash", "n1")
        wait("n2", "run", "n2", "--", "crm", "resource", "status", "web")
        assert "200" in lab(
            "run", "n2", "--", "curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "http://10.77.0.100/"
        )
    finally:
        lab("down")
