"""A command behaves the same in the warm process as on its own: output, exit code, environment and signals."""

import array
import asyncio
import contextlib
import fcntl
import os
import signal
import subprocess
import sys
import termios
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from crm.daemon.base import forkserver
from crm.shell.forkserver import commands
from crm.shell.forkserver.sources import Sources
from crm.shell.lab import one_process

ASK = "import sys; sys.argv = sys.argv[1:]; from crm.shell.forkserver.client import ask; code = ask(sys.argv); print('cold') if code is None else sys.exit(code)"
"""Runs the command in the warm process, or prints that it would run cold."""
INSTALLATION = Path(sys.executable).parent
REPLACED: list[tuple[str, str]] = []


@pytest.fixture(scope="module")
def run_dir(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A folder in which a daemon offers to run commands."""
    folder = tmp_path_factory.mktemp("run")
    loop = asyncio.new_event_loop()
    begun = threading.Event()

    async def serve() -> None:
        task = asyncio.create_task(forkserver.serve(folder, lambda *told: REPLACED.append(told)))
        await asyncio.sleep(0)  # the task runs until it waits for clients
        begun.set()
        with contextlib.suppress(asyncio.CancelledError):
            await task

    thread = threading.Thread(target=loop.run_until_complete, args=(serve(),))
    thread.start()
    assert begun.wait(60)
    yield folder

    def end() -> None:
        for task in asyncio.all_tasks(loop):
            task.cancel()

    loop.call_soon_threadsafe(end)
    thread.join()
    loop.close()


def start(run_dir: Path, *words: str, **options: object) -> subprocess.Popen[str]:
    environment = {**os.environ, "VIGIL_RUN_DIR": str(run_dir), **options.pop("further", {})}  # type: ignore[dict-item]
    command = [sys.executable, "-c", ASK, *words]
    pipe = subprocess.PIPE
    return subprocess.Popen(command, env=environment, stdin=pipe, stdout=pipe, stderr=pipe, text=True, **options)  # type: ignore[call-overload,no-any-return]


def run(run_dir: Path, *words: str, text: str = "", **options: object) -> tuple[int, str, str]:
    process = start(run_dir, *words, **options)
    said, complained = process.communicate(text, timeout=120)
    return process.returncode, said, complained


@pytest.fixture(scope="module", autouse=True)
def _ready(run_dir: Path) -> None:
    """Wait for the warm process. The first command starts it, and may not wait for it."""
    while run(run_dir, "crm_error", "0")[1] == "cold\n":
        pass


@pytest.mark.parametrize(
    "words",
    [
        ("crm_error", "-6"),
        ("crm_error", "nonsense"),
        ("iso8601", "-p", "P1D"),
        ("crm_verify", "--unknown"),
        # From the second command on, the tree of commands is already built.
        ("crm", "configure", "nonsense"),
        ("crm", "configure", "--help"),
        ("crm", "configure", "primitive", "--help"),
    ],
)
def test_output_and_exit_code_are_those_of_the_command_itself(run_dir: Path, words: tuple[str, ...]) -> None:
    alone = subprocess.run(
        [
            sys.executable,
            "-c",
            "import sys; del sys.argv[0]; from crm.shell.forkserver.commands import main; main()",
            *words,
        ],
        capture_output=True,
        text=True,
        check=False,
    )
    assert run(run_dir, *words) == (alone.returncode, alone.stdout, alone.stderr)
    assert alone.stdout or alone.stderr


def test_the_command_has_the_folder_umask_and_input_of_its_caller(run_dir: Path, tmp_path: Path) -> None:
    cib = '<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0"><configuration><crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>'
    (tmp_path / "kept.xml").write_text(cib)
    code, said, complained = run(
        run_dir,
        "cibadmin",
        "--modify",
        "-p",
        cwd=tmp_path,
        umask=0o027,
        text="<nodes/>",
        further={"CIB_file": "kept.xml"},
    )
    assert (code, complained) == (0, ""), said
    assert (tmp_path / "kept.xml").stat().st_size


@pytest.mark.parametrize("variable", ["PYTHONWARNINGS", "LD_PRELOAD_TEST"])
def test_a_variable_for_the_interpreter_makes_the_command_run_cold(run_dir: Path, variable: str) -> None:
    assert run(run_dir, "crm_error", "0", further={variable: "default"})[1] == "cold\n"


def test_the_library_path_that_an_agent_sets_for_its_own_programs_leaves_the_command_warm(run_dir: Path) -> None:
    assert run(run_dir, "crm_error", "0", further={"LD_LIBRARY_PATH": "/opt/database/lib"})[1] == "OK\n"


@pytest.mark.parametrize("path", ["/dev/fd/63", "/proc/self/fd/5"])
def test_a_descriptor_of_the_caller_makes_the_command_run_cold(run_dir: Path, path: str) -> None:
    """bash passes the output of another command as such a path, and Debian's redis agent relies on it."""
    assert run(run_dir, "crm_verify", "--xml-file", path)[1] == "cold\n"
    assert run(run_dir, "crm_error", "0", further={"CIB_file": path})[1] == "cold\n"


def test_another_character_set_makes_the_command_run_cold(run_dir: Path) -> None:
    assert run(run_dir, "crm_error", "0", further={"LC_ALL": "de_DE.ISO-8859-1"})[1] == "cold\n"


def test_without_a_warm_process_the_command_runs_cold(tmp_path: Path) -> None:
    assert run(tmp_path, "crm_error", "0")[1] == "cold\n"


def test_a_warm_process_that_hangs_is_replaced_and_told(run_dir: Path) -> None:
    processes = one_process.describe(int(each.name) for each in Path("/proc").glob("[0-9]*"))
    (pid,) = (each.pid for each in processes if (each.parent, each.name) == (os.getpid(), "vigil-warm"))
    assert not REPLACED
    os.kill(pid, signal.SIGSTOP)
    while run(run_dir, "crm_error", "0")[1] == "cold\n":
        pass
    assert REPLACED == [("the warm process", "it has shown no progress for 3 s")]


def reader_of(process: subprocess.Popen[str]) -> int | None:
    """Return the process that runs the command. It has the client's input and name."""
    assert process.stdin is not None
    pipe = os.fstat(process.stdin.fileno()).st_ino
    for each in Path("/proc").iterdir():
        with contextlib.suppress(OSError):
            if (
                each.name.isdigit()
                and (each / "comm").read_text() == "cibadmin\n"
                and (each / "fd/0").stat().st_ino == pipe
            ):
                return int(each.name)
    return None


def wait_until_it_reads(process: subprocess.Popen[str]) -> None:
    """Return when the command has begun to read its input. While it imports modules, Python may lose an interrupt."""
    assert process.stdin is not None
    process.stdin.write(" ")
    process.stdin.flush()
    waiting = array.array("i", [1])
    while waiting[0]:
        fcntl.ioctl(process.stdin, termios.FIONREAD, waiting)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT, signal.SIGKILL])
def test_a_signal_ends_a_warm_command_like_a_cold_one(run_dir: Path, number: signal.Signals) -> None:
    words = ("cibadmin", "--modify", "-p")  # it reads its input, which does not end
    process = start(run_dir, *words)
    while (reading := reader_of(process)) is None:
        if process.poll() is not None:  # on a busy machine a client may stop waiting, and would run the command itself
            process.communicate()
            process = start(run_dir, *words)
    wait_until_it_reads(process)
    process.send_signal(number)
    # Its input stays open until it has ended. Otherwise it could end by itself before the signal reaches it.
    process.wait(timeout=60)
    process.communicate()
    assert process.returncode in (-number, 130)
    while Path(f"/proc/{reading}").exists():  # the warm process ends a command whose client was killed
        pass


@pytest.mark.parametrize("stream", [0, 1, 2])
@pytest.mark.parametrize("client", ["installed", "python"])
def test_a_closed_stream_has_the_same_effect_as_in_a_cold_command(run_dir, client, stream):
    main = "import sys; del sys.argv[0]; from crm.shell.forkserver.client import main; main()"
    program = [INSTALLATION / "cibadmin"] if client == "installed" else [sys.executable, "-c", main, "cibadmin"]
    command = ["sh", "-c", f'exec "$@" --modify -p {stream}>&-', "sh", *program]
    environment = {**os.environ, "VIGIL_RUN_DIR": str(run_dir)}
    warm_one, cold_one = (
        subprocess.run(command, env=environment | more, input=b"", capture_output=True, timeout=120)
        for more in ({}, {"VIGIL_COLD": "1"})
    )
    assert (warm_one.returncode, warm_one.stderr) == (cold_one.returncode, cold_one.stderr)


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_time_limit_also_ends_the_children_of_a_command(run_dir, tmp_path, number):
    cib = tmp_path / "cib.xml"
    cib.write_text(subprocess.check_output([INSTALLATION / "cibadmin", "--empty"], text=True))
    os.mkfifo(alive := tmp_path / "alive")
    words = ("crm", "configure", "filter", f"exec tail -f /dev/null > {alive}")
    environment = {**os.environ, "VIGIL_RUN_DIR": str(run_dir), "CIB_file": str(cib)}
    with subprocess.Popen([INSTALLATION / words[0], *words[1:]], env=environment, start_new_session=True) as process:
        with alive.open() as from_the_child:
            os.killpg(process.pid, number)
            assert from_the_child.read() == ""
        assert process.wait() != 0


def test_calls_that_need_a_terminal_are_recognized() -> None:
    assert commands.suits("crm", ["status"], terminal=True)
    assert commands.suits("crm", ["resource", "cleanup", "web"], terminal=False)
    assert not commands.suits("crm", ["configure", "edit"], terminal=True)
    assert not commands.suits("crm", [], terminal=False)
    assert commands.suits("crm_mon", ["-1rf"], terminal=True)
    assert not commands.suits("crm_mon", ["-r"], terminal=True)


def test_every_command_of_the_table_has_its_module() -> None:
    from importlib.util import find_spec

    assert all(find_spec(module) for module in commands.COMMANDS.values())


def test_a_changed_or_removed_file_is_noticed_also_if_it_is_noted_again(tmp_path: Path) -> None:
    files = [tmp_path / "first.py", tmp_path / "später.py"]
    changed, removed = Sources(), Sources()
    assert not changed.have_changed()
    for file in files:
        file.touch()
        changed.note([str(file)])
    removed.note([str(files[1])])
    assert not changed.have_changed()
    os.utime(files[0], ns=(1, 1))
    changed.note(map(str, files))
    assert (changed.have_changed(), removed.have_changed()) == (True, False)
    files[1].unlink()
    assert removed.have_changed()
