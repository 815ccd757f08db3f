"""No command of the whole tree writes under `--preview`, and a dry run refuses what the real run refuses."""

import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from test_shell_preview import CIB

from crm.admin.commands.catalogue import FORMS
from crm.admin.verbs.documents import DocumentTarget
from crm.api.client import Client
from crm.cib import xml
from crm.shell import main, run_tool
from crm.shell.commandline import preview, tree
from crm.shell.prompt.walker import Walker, resolve
from crm.shell.session import READING
from crm.shell.shell import Shell


def paths(path: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    found = resolve(path)
    if not hasattr(found, "list_commands"):
        yield path
        return
    for name in found.list_commands(None):
        yield from paths((*path, name))


def is_listed(path: tuple[str, ...]) -> bool:
    return preview.is_listed(*("", *path)[-2:])


def needed_words(command: Any) -> list[str]:
    words = []
    for param in (each for each in command.params if each.required):
        value = (
            "1" if param.name in ("number", "votes", "percent", "level") else "n1" if "node" in param.name else "web"
        )
        choices = {"arbiter": "stop", "cable": "plug", "disk": "resume", "quorum-disk": "resume"}
        value = choices.get(command.name, value) if value == "web" else value
        words += [param.opts[0], value] if param.opts[0].startswith("-") else [value]
    return words


class Machine:
    """Holds all that a command can reach: a folder, a daemon, and other programs."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.daemon = DocumentTarget(xml.parse(CIB))
        self.changes: list[str] = []

    def call(self, method: str, /, **params: Any) -> Any:
        self.changes += [] if method in READING else [method]
        return {"fencing": {"history": []}} if method == "status" else self.daemon.call(method, **params)

    def crm(self, line: str) -> int:
        return main.start(["--run-dir", str(self.folder), *shlex.split(line)])

    def state(self) -> object:
        return list(self.changes), {path: path.read_bytes() for path in self.folder.rglob("*") if path.is_file()}


@pytest.fixture(params=["live", "file"])
def machine(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    made = Machine(tmp_path)
    monkeypatch.chdir(tmp_path)
    for name in ("HOME", "XDG_CONFIG_HOME", "CRM_SHADOW_DIR", "VIGIL_RUN_DIR"):
        monkeypatch.setenv(name, str(tmp_path))
    for name in ("EDITOR", "VISUAL"):
        monkeypatch.setenv(name, "sed -i s/10s/20s/")
    monkeypatch.setattr(Client, "call", made.call)
    monkeypatch.setattr(run_tool, "run", lambda program, *_: made.changes.append(program))
    if request.param == "file":
        (tmp_path / "cib.xml").write_text(CIB)
        monkeypatch.setenv("CIB_file", str(tmp_path / "cib.xml"))
    return made


def test_a_command_that_is_not_listed_does_not_even_begin(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    others = [path for path in paths() if not is_listed(path) and path != ("help",)]
    assert {("cluster", "init"), ("lab", "up"), ("configure", "cib", "new"), ("report",)} <= set(others)
    for path in others:
        monkeypatch.setattr(resolve(path), "callback", lambda *_, path=path, **__: pytest.fail(f"{path} has begun"))
        assert tree.run(["--preview", "--force", *path, *needed_words(resolve(path))]) == 1, path
        assert "nothing was done" in capsys.readouterr().err, path


@pytest.mark.long
def test_every_listed_command_exists_and_writes_nothing(machine: Machine) -> None:
    before = machine.state()
    declared = {" ".join(form.words.split()[:2]) for _, form in FORMS if form.previews}
    for level, names in (*preview.ALLOWED.items(), *map(str.split, sorted(declared))):
        for name in names.split():
            command = resolve((*level.split(), name))
            assert command.name == name
            config = "--config none.toml" if any("--config" in each.opts for each in command.params) else ""
            machine.crm(f"--preview --force {level} {name} {config} {shlex.join(needed_words(command))}")
            assert machine.state() == before, (level, name)


@pytest.mark.parametrize(
    "line",
    [
        "resource secret web set passwd word",
        "resource secret web stash passwd",
        "resource move web n2",
        "resource failcount web set n1 3",
        "resource meta web set priority 3",
        "node status-attr n2 delete standby",
        "node standby n1 reboot",
        "site ticket grant t",
        "site ticket delete t",
        "configure property cluster-delay=30s",
        "configure schema pacemaker-3.8",
        "configure save out",
        "configure graph dot out",
        "configure graph out.svg",
        "cib new trial",
    ],
)
def test_the_option_keeps_a_change_from_happening_wherever_it_stands(machine: Machine, line: str) -> None:
    assert machine.crm("site ticket standby t") == 0
    (machine.folder / "script").write_text(line)
    before = machine.state()
    for form in (f"--preview {line}", f"{line} --preview", "--preview -f script"):
        machine.crm(f"--force {form}")
        assert machine.state() == before, form
    prompt = Walker(Shell(force=True))
    prompt.execute(f"crm --preview {line}")
    assert machine.state() == before
    prompt.execute(line)
    assert machine.state() != before, "the command writes, and the option held for one line only"


def test_a_previewed_script_commits_nothing_and_runs_no_program(
    machine: Machine, capsys: pytest.CaptureFixture[str]
) -> None:
    (machine.folder / "script").write_text("configure\nprimitive db ocf:vigil:Dummy\nup\n!touch made\n")
    before = machine.state()
    assert machine.crm("--preview -f script") == 1
    assert "Start db" in " ".join(capsys.readouterr().out.split())
    assert machine.state() == before


@pytest.mark.parametrize(
    "text", ["order o Mandatory: web nothing", "property placement-strategy=fast", "primitive db ocf:vigil:Absent"]
)
def test_a_dry_run_has_the_refusal_of_the_real_run(
    machine: Machine, text: str, capsys: pytest.CaptureFixture[str]
) -> None:
    (machine.folder / "site").write_text(text)
    results = {
        (machine.crm(f"configure apply -f site {how}"), capsys.readouterr().err) for how in ("--plan", "--preview", "")
    }
    assert [code for code, _ in results] == [1]


def test_a_preview_says_that_a_value_would_have_no_effect(machine: Machine, capsys: pytest.CaptureFixture[str]) -> None:
    assert machine.crm("--preview configure rsc_defaults old: rule date lt 2001-01-01 resource-stickiness=5") == 0
    assert "has expired" in capsys.readouterr().err
