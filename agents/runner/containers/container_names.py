"""Reads from a unit's commands which containers are its own.

Theory of operation. A container belongs to the unit that starts it: by its name, its pod, or its project of Compose.
Several units may share a database or a proxy. So `ExecStartPre=` does not count. Neither does a restart, nor a start in
`ExecStartPost=`, unless the unit also stops that container.

A short shell script is read like a command line. What needs a shell to be understood, such as an unknown variable,
names nothing. `unread` tells of such starts.

systemctl shows a command line without its quotes. So the words of a path are joined again until they name a file.
"""

import os
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import takewhile
from typing import Final

from agents.runner.containers import env_files
from agents.runner.containers.dependencies import with_dependencies
from agents.runner.systemd.parts import Properties, commands

PROPERTIES: Final = "ExecStart,ExecStartPost,ExecStop,WorkingDirectory,Environment,EnvironmentFiles,User"
DOCKER, PODMAN = "docker", "podman"
COMPOSE: Final = "com.docker.compose"
MAX_FILE_BYTES: Final = 65536
_PROGRAM: Final = re.compile(r"(docker|podman)(-compose)?")
_SHELL: Final = re.compile(rb"#!\s*\S*/(env\s+)?(ba|da|z)?sh\b")
_OWN_FOLDER: Final = re.compile(r"""\$\(dirname (-- )?(\$\([^()]*\)|[^()]*)\)|\$\{0%/\*\}""")
_VARIABLE: Final = re.compile(r"\$\{(\w+)\}|\$(\w+)")
_NAME: Final = re.compile(r"[A-Za-z0-9][\w.-]*", re.ASCII)
_COMPOSE_FILES: Final = tuple(
    f"{stem}{kind}.{end}"
    for kind in ("", ".override")
    for stem in ("compose", "docker-compose")
    for end in ("yaml", "yml")
)
_CREATING: Final = ("up", "run", "create")
_STARTING: Final = (*_CREATING, "start", "attach")
_STOPPING: Final = ("down", "stop")
_VERBS: Final = (*_STARTING, *_STOPPING, "restart")
_COMPOSE_VERBS: Final = ("up", "start", "restart", *_STOPPING)
_OTHER_VERBS: Final = ("exec", "logs", "cp", "inspect", "wait", "build", "pull", "machine", "unshare")
"""Their arguments may look like a verb, as in `docker exec db service cron start`."""
_ELSEWHERE: Final = ("-H", "--host", "--context", "--remote", "--url", "--connection", "--root")
_WITH_VALUE: Final = (
    *("-t", "--time", "--timeout", "-s", "--signal", "--detach-keys", "--cidfile", "--pod-id-file", "--filter"),
    *("--scale", "--pull", "--wait-timeout", "--exit-code-from", "--no-attach"),
)


@dataclass(frozen=True, slots=True)
class Named:
    """Containers that one command names. At most one of `name`, `pod`, `project` and `unit` is set. None: all."""

    engine: str
    name: str = ""
    pod: str = ""
    project: str = ""
    services: tuple[str, ...] = ()
    """Those of the project. (): all."""
    unit: str = ""
    """podman labels a container with the unit that has created it."""

    def is_project_of(self, labels: Mapping[str, str]) -> bool:
        """Judge a container. The project's other services do not count, nor a hook or a job of `compose run`."""
        project, service, oneoff = (labels.get(f"{COMPOSE}.{each}", "") for each in ("project", "service", "oneoff"))
        is_named = not self.services or service in self.services
        is_passing = oneoff.lower() == "true" or f"{COMPOSE}.hook" in labels
        return bool(project) and project == self.project and is_named and not is_passing


def is_engine(program: str) -> bool:
    return _PROGRAM.fullmatch(os.path.basename(program)) is not None


def of_unit(name: str, unit: Properties) -> tuple[Named, ...]:
    """Return what a unit names. This reads its scripts, and the files of its project."""
    reader = _Reader(unit)
    main, after, stop = (reader.read(key) for key in ("ExecStart", "ExecStartPost", "ExecStop"))
    stopped = _with(stop, *_STOPPING)
    found = [*_with(main, *_STARTING), *_with(after, *_CREATING)]
    if found:
        found += [each for _, each in (*main, *after) if each in stopped]
    found = found or stopped or _with(main, "restart") or _with(after, "start")
    if not found and PODMAN in reader.engines:
        found = [Named(PODMAN, unit=name)]
    return tuple(dict.fromkeys(each for each in found if _is_in_reach(each.engine, unit)))


def unread(unit: Properties) -> set[str]:
    """Return the engines with which a unit starts containers that it does not name, and that may have a policy."""
    reader = _Reader(unit)
    reader.read("ExecStart")
    reader.read("ExecStartPost")
    return {each for each in reader.unread if _is_in_reach(each, unit)}


def _with(found: Sequence[tuple[str, Named]], *verbs: str) -> list[Named]:
    return [each for verb, each in found if verb in verbs]


def _is_in_reach(engine: str, unit: Properties) -> bool:
    """Return whether root sees a unit's containers. Those of rootless podman are hidden."""
    return engine != PODMAN or unit.get("User", "") in ("", "root", "0")


class _Reader:
    def __init__(self, unit: Properties) -> None:
        self._unit, self._folder = unit, "/"
        self._variables = dict(each.partition("=")[::2] for each in _words(unit.get("Environment", "")))
        for path in re.findall(r"(?m)^(/.*) \(ignore_errors=\w+\)$", unit.get("EnvironmentFiles", "")):
            self._variables |= _assignments(_text(path))
        self.engines: set[str] = set()
        self.unread: set[str] = set()

    def read(self, key: str) -> list[tuple[str, Named]]:
        """Return what the commands of a property name, each with its verb."""
        found: list[tuple[str, Named]] = []
        for program, line, _ in commands(self._unit, key):
            self._folder = self._unit.get("WorkingDirectory", "").lstrip("!-") or "/"
            found += self._lines(f"{program} {line.partition(' ')[2]}", in_script=False)
        return found

    def _lines(self, text: str, *, in_script: bool) -> Iterator[tuple[str, Named]]:
        for command in self._commands(text):
            words = list(takewhile(lambda each: not re.match(r"\d?[<>]|&", each), _words(command)))
            self._variables |= _assignments("\n".join(each for each in words[:2] if "$" not in each))
            place = next((at for at, each in enumerate(words) if is_engine(each)), None)
            if words[:1] in (["echo"], ["printf"], ["logger"]):
                continue
            if "cd" in words[:4]:
                self._folder = os.path.join(self._folder, " ".join(words[words.index("cd") + 1 :]))
            elif place is not None:
                yield from self._of_engine(os.path.basename(words[place]), words[place + 1 :])
            elif not in_script and (script := self._script(words)):
                text = _OWN_FOLDER.sub(os.path.dirname(script).replace("\\", r"\\"), _text(script))
                yield from self._lines(text, in_script=True)

    def _commands(self, text: str) -> Iterator[str]:
        """Yield the commands with the values of their variables. One with that of a loop comes once for each value."""
        name, values = "", list[str]()
        for written in re.split(r"&&|\|\|?|[;\n]", re.sub(r"(?m)(^|\s)#.*|\\\n", " ", text)):
            command = _expanded(written, self._variables)
            if loop := re.match(r"\s*for\s+(\w+)\s+in\s(.*)", command):
                name, values = ("", []) if _is_unknown([loop[2]]) else (loop[1], _words(loop[2]))
            else:
                yield from dict.fromkeys(_expanded(command, {name: each}) for each in values or [""])

    def _script(self, words: Sequence[str]) -> str:
        """Return the shell script that a command runs, also as the argument of a shell."""
        is_shell = bool(words) and os.path.basename(words[0]) in ("sh", "bash", "dash")
        for word in words[1:3] if is_shell else words[:1]:
            path = os.path.join(self._folder, word)
            if (content := _content(path)) and (is_shell or _SHELL.match(content)):
                return path
        return ""

    def _of_engine(self, program: str, words: Sequence[str]) -> Iterator[tuple[str, Named]]:
        engine = program.partition("-")[0]
        own = next((words[:at] for at, each in enumerate(words) if each[:1] != "-"), words)
        remote = self._variables.get("DOCKER_HOST", "").startswith(("tcp:", "ssh:"))
        if remote or any(each.partition("=")[0] in _ELSEWHERE for each in own):
            return
        self.engines.add(engine)
        verb = next((at for at, each in enumerate(words) if each in (*_VERBS, *_OTHER_VERBS)), None)
        if verb is None:
            self.unread |= {engine} if _is_unknown(words[len(own) :][:1]) else set()
        elif words[verb] not in _OTHER_VERBS:
            found = list(self._of_verb(program, words[:verb], words[verb], words[verb + 1 :]))
            if words[verb] in ("run", "create"):
                is_unread = not found and any(each.startswith("--restart") for each in words)
            else:
                is_unread = words[verb] not in _STOPPING and (not found or _is_unknown(words[verb:]))
            self.unread |= {engine} if is_unread else set()
            yield from ((words[verb], each) for each in found)

    def _of_verb(self, program: str, before: Sequence[str], verb: str, after: Sequence[str]) -> Iterator[Named]:
        engine = program.partition("-")[0]
        if program != engine or "compose" in before:
            if verb in _COMPOSE_VERBS and (project := self._project(before)):
                yield Named(engine, project=project, services=self._services(before, after))
        elif verb in ("run", "create"):
            names = _values(after, "--name")[:1] if {"network", "volume", "pod"}.isdisjoint(before) else ()
            yield from (Named(engine, name=each) for each in names if _NAME.fullmatch(each))
        else:
            # The words of an inner command, as in `docker start $(docker ps -aq)`, are no names.
            own = _operands(list(takewhile(lambda each: "$(" not in each and "`" not in each, after)))
            yield from (Named(engine, pod=each) if "pod" in before else Named(engine, each) for each in own)

    def _services(self, options: Sequence[str], arguments: Sequence[str]) -> tuple[str, ...]:
        named = tuple(_operands(arguments, "--attach"))
        return named if "--no-deps" in arguments else with_dependencies(named, self._settings(options)[2])

    def _settings(self, options: Sequence[str]) -> tuple[str, dict[str, str], list[str]]:
        """Return the folder of a project, its variables, and the texts of its files."""
        files = self._paths(options, "-f", "--file")
        given = self._paths(options, "--project-directory")
        folder = os.path.normpath(given[0] if given else os.path.dirname(files[0]) if files else self._folder)
        variables = dict[str, str]()
        for path in self._paths(options, "--env-file") or [os.path.join(folder, ".env")]:
            variables |= env_files.read(_text(path), {**variables, **self._variables})
        variables |= self._variables
        names = variables["COMPOSE_FILE"].split(":") if variables.get("COMPOSE_FILE") else _COMPOSE_FILES
        return folder, variables, [_text(each) for each in files or [os.path.join(folder, name) for name in names]]

    def _project(self, options: Sequence[str]) -> str:
        """Return the name of a project, by the rules of Compose. "": it cannot be told."""
        folder, variables, texts = self._settings(options)
        written = [name for text in texts for name in re.findall(r"""(?m)^name:\s*["']?([^\s"'#]+)""", text)]
        chosen = (*_values(options, "-p", "--project-name"), variables.get("COMPOSE_PROJECT_NAME"), *written[-1:])
        name = env_files.interpolate(next(filter(None, chosen), os.path.basename(folder)), variables)
        return "" if "$" in name else re.sub(r"[^-_a-z0-9]", "", name.lower())

    def _paths(self, words: Sequence[str], *options: str) -> list[str]:
        found = []
        for at, word in enumerate(words):
            option, joined, value = word.partition("=")
            rest = [value, *words[at + 1 :]] if joined else words[at + 1 :]
            if option in options and rest:
                paths = [os.path.join(self._folder, " ".join(rest[:end])) for end in range(1, len(rest) + 1)]
                found.append(next(filter(os.path.exists, reversed(paths)), paths[0]))
        return found


def _expanded(text: str, variables: Mapping[str, str]) -> str:
    return _VARIABLE.sub(lambda found: variables.get(found[1] or found[2], found[0]), text)


def _is_unknown(words: Sequence[str]) -> bool:
    return any("$" in each or "`" in each for each in words)


def _values(words: Sequence[str], *options: str) -> list[str]:
    pairs = ((*word.partition("="), following) for word, following in zip(words, (*words[1:], ""), strict=False))
    return [value if joined else following for option, joined, value, following in pairs if option in options]


def _operands(words: Sequence[str], *also_with_value: str) -> list[str]:
    pairs = zip(("", *words), words, strict=False)
    return [word for before, word in pairs if before not in (*_WITH_VALUE, *also_with_value) and _NAME.fullmatch(word)]


def _assignments(text: str) -> dict[str, str]:
    found = re.findall(r"(?m)^\s*(?:export\s+)?(\w+)=(.*)$", text)
    return {name: value.strip().strip("\"'") for name, value in found}


def _words(text: str) -> list[str]:
    try:
        return shlex.split(text)
    except ValueError:
        return text.split()


def _content(path: str) -> bytes:
    with suppress(OSError, ValueError):
        if os.path.isfile(path) and os.path.getsize(path) <= MAX_FILE_BYTES:
            with open(path, "rb") as file:
                return file.read()
    return b""


def _text(path: str) -> str:
    return _content(path).decode("utf-8-sig", "replace").replace("\r\n", "\n")
