"""Commands work where the locale does not know all characters of the configuration."""

import os
import pty
import subprocess
import sys
from pathlib import Path

import pytest

CIB = """<cib validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0"><configuration><crm_config/><nodes/>
<resources><primitive id="web" class="ocf" provider="vigil" type="Dummy"><instance_attributes id="web-p">
<nvpair id="web-p-f" name="fake" value="Łódź grün"/></instance_attributes></primitive></resources><constraints/>
</configuration><status/></cib>"""
COMMAND = [sys.executable, "-c", "from crm.shell.main import main; main()", "configure", "show", "web"]


def environment(folder: Path, charset: str) -> dict[str, str]:
    (folder / "cib.xml").write_text(CIB, encoding="utf-8")
    return os.environ | {"CIB_file": str(folder / "cib.xml"), "PYTHONIOENCODING": charset, "TERM": "dumb"}


@pytest.mark.parametrize("charset", ["ascii", "latin-1", "utf-8"])
def test_a_saved_configuration_is_complete(tmp_path: Path, charset: str) -> None:
    done = subprocess.run(COMMAND, capture_output=True, env=environment(tmp_path, charset), check=False)
    assert (done.returncode, done.stderr) == (0, b"")
    assert "Łódź grün" in done.stdout.decode("utf-8")


def test_a_terminal_shows_unknown_characters_escaped(tmp_path: Path) -> None:
    ours, theirs = pty.openpty()
    try:
        done = subprocess.run(COMMAND, stdout=theirs, env=environment(tmp_path, "latin-1"), check=False)
        assert done.returncode == 0
        assert r"\u0141ód\u017a grün" in os.read(ours, 4096).decode("latin-1")
    finally:
        os.close(ours)
        os.close(theirs)


TOOLS = "import sys; del sys.argv[0]; from crm.shell.forkserver.commands import main; main()"


@pytest.mark.parametrize(
    "words",
    [
        [sys.executable, "-c", TOOLS, "cibadmin", "--query"],
        [sys.executable, "-c", TOOLS, "crm_resource", "-r", "web", "--get-parameter", "fake"],
    ],
    ids=lambda words: words[3],
)
def test_the_tools_print_every_character(tmp_path: Path, words: list[str]) -> None:
    done = subprocess.run(words, capture_output=True, env=environment(tmp_path, "ascii"), check=False)
    assert (done.returncode, done.stderr) == (0, b"")
    assert "Łódź grün" in done.stdout.decode("utf-8")


def test_a_configuration_is_resolved_whatever_the_name_of_the_cluster(tmp_path: Path) -> None:
    file, output = tmp_path / "vigil.toml", tmp_path / "resolved.json"
    nodes = '[node]\nname = "a"\n[[nodes]]\nname = "a"\nid = 1\naddresses = ["127.0.0.1"]\n[[links]]\n'
    file.write_text(f'[cluster]\nname = "shöp"\n{nodes}', encoding="utf-8")
    words = [sys.executable, "-m", "crm.config", "resolve", str(file), "--output", str(output)]
    done = subprocess.run(words, capture_output=True, env=environment(tmp_path, "ascii"), check=False)
    assert (done.returncode, done.stderr) == (0, b"")
    assert "cluster shöp" in done.stdout.decode("utf-8")
    assert output.exists()
