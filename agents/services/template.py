"""ocf:vigil:Template: a file that follows what the cluster runs."""

import os
import shlex
from pathlib import Path

lazy import jinja2
lazy from jinja2.sandbox import ImmutableSandboxedEnvironment

from agents.common.linux import presence
from agents.common.process import programs
from agents.sdk import Agent, AgentFailure, Misconfigured, NotInstalled, State, parameter
from agents.sdk.agent import cluster_tool
from agents.services import cluster


class Template(Agent):
    """Writes a file from a Jinja2 template and from what the cluster runs, and reloads a service when it has changed.

    So the servers behind a load balancer are those on which the service really runs:

        {% for node in running("web") %}
        server {{ node.name }} {{ node.address }}:80 check
        {% endfor %}

    A template has `running(RESOURCE)` and `promoted(RESOURCE)`, which give nodes; `nodes`, all of them; and `node`, the
    name of this one. A node has `name`, `address`, `online`, `standby`, `maintenance` and `attributes`. The file is
    renewed at each monitor.
    """

    interval = 5
    source: Path = parameter("The template")
    target: Path = parameter("The file that is written", unique=True)
    check: str = parameter(
        "A command that says whether the new file is good. It gets the file's path as its last argument", default=""
    )
    reload: str = parameter("The command that makes the service read the file again", default="")
    mode: str = parameter("The rights of the file", default="0644")

    def validate(self) -> None:
        if not presence.is_file(self.source):
            raise NotInstalled(f"there is no template {self.source}")
        if not self.mode.isdigit() or set(self.mode) & {"8", "9"}:
            raise Misconfigured(f"mode is {self.mode!r}, expected rights such as 0644")
        try:
            import jinja2  # noqa: F401
        except ImportError:
            raise NotInstalled("python3-jinja2 is not installed") from None

    def start(self) -> None:
        self._renew()
        self._mark.touch()

    def stop(self) -> None:
        """Stop updating the file. The file stays, because a service may still read it."""
        self._mark.unlink(missing_ok=True)

    def monitor(self) -> State:
        """Update the file. If that fails, the old file stays in use, and the resource is degraded."""
        if not presence.exists(self._mark):
            return State.STOPPED
        try:
            self._renew()
        except AgentFailure as error:
            self.log(f"{self.target} is not renewed: {error}", "ERROR")
            return State.DEGRADED
        return State.RUNNING

    @property
    def _mark(self) -> Path:
        return self.file("active")

    def _renew(self) -> None:
        """Render the template, check the result, replace the file in one step, and reload the service.

        A failed reload is repeated next time.
        """
        text, pending = self._render(), self.file("reload")
        if not presence.exists(self.target) or self.target.read_text(encoding="utf-8", errors="replace") != text:
            new = self.target.with_name(f".{self.target.name}.new")
            try:
                new.write_text(text, encoding="utf-8")
                new.chmod(int(self.mode, 8))
                if self.check:
                    self._command(f"{self.check} {shlex.quote(str(new))}")
                pending.touch()
                os.replace(new, self.target)  # noqa: PTH105 - one step
            except OSError as error:
                raise AgentFailure(f"{self.target}: {error.strerror}") from None
            finally:
                new.unlink(missing_ok=True)
            self.log(f"{self.target} has changed")
        if presence.exists(pending):
            if self.reload:
                self._command(self.reload)
            pending.unlink()

    def _render(self) -> str:
        try:
            found = cluster.read(self.run(cluster_tool("crm_mon"), "-1", "--output-as=xml"))
            environment = ImmutableSandboxedEnvironment(
                undefined=jinja2.StrictUndefined, trim_blocks=True, lstrip_blocks=True, keep_trailing_newline=True
            )
            template = environment.from_string(self.source.read_text(encoding="utf-8-sig"))
            return template.render(running=found.running, promoted=found.promoted, nodes=found.nodes, node=self.node)
        except jinja2.TemplateSyntaxError as error:
            raise AgentFailure(f"{self.source}, line {error.lineno}: {error.message}") from None
        except (jinja2.TemplateError, KeyError, TypeError, ValueError, OSError) as error:
            raise AgentFailure(f"{self.source}: {error.args[0] if error.args else error}") from None

    def _command(self, text: str) -> None:
        ended = programs.try_run(["/bin/sh", "-c", text], cwd="/", limit_s=programs.WORK_S)
        if ended.returncode != 0:
            raise AgentFailure(f"{text}: {programs.last_words(ended)}")
