"""API method for support reports: the logs and decisions of another member.

Theory of operation. Each member packs its own files in a process of its own (`crm.admin.verbs.report`), because that
can take a minute, and the daemon must not wait. The archive travels as a message between the members. Only root gets
it: logs say more than the access control lists of the CIB permit.
"""

import asyncio
import base64
import re
import sys
import tempfile
from pathlib import Path
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.runner.environment import base_environment
from agents.runner.process import run_process
from crm.api.server import Call
from crm.daemon.auth import access
from crm.daemon.methods.base import NodeMethods

LIMIT_MS: Final = 45_000
"""How long a member may need to pack its files. Clients wait for 60 s."""
MAX_ARCHIVE_BYTES: Final = 40 << 20
"""Maximum size of an archive. Messages between members have at most 64 MiB."""
_COMMAND: Final = (sys.executable, "-P", "-m", "crm.admin.verbs.report")


class ReportMethods(NodeMethods):
    """Collects files of members for `crm report`."""

    async def files(self, call: Call) -> dict[str, Any]:
        """Return an archive with the files of a member: `{"archive": base64 of a tar.bz2}`."""
        call.only("node", "since_ms", "until_ms", "secrets")
        if access.user_of(call)[0]:
            raise ApiError(errors.PERMISSION_DENIED, "only root can collect the logs of other nodes")
        secrets = call.params.get("secrets") or []
        if not isinstance(secrets, list) or not all(isinstance(each, str) and _is_pattern(each) for each in secrets):
            raise ApiError(
                errors.BAD_REQUEST, "report.files: parameter secrets: expected a list of regular expressions"
            )
        span = {name: call.integer(name, 0) or 0 for name in ("since_ms", "until_ms")}
        node, wanted = self.known_node(call.need_text("node")), {**span, "secrets": secrets}
        if node == self.node.settings.node_name:
            return await self.peer_files(wanted)
        view = self.node.controller.view
        number = next((each.node_id for each in (view.members if view is not None else ()) if each.name == node), None)
        if number is None:
            raise ApiError(errors.UNAVAILABLE, f"{node} is not in the cluster at the moment")
        try:
            async with asyncio.timeout(LIMIT_MS / 1000 + 5):
                answer: dict[str, Any] = await self.node.peers.call(number, "report.files", wanted)
        except TimeoutError:
            raise ApiError(errors.TIMEOUT, f"{node} did not pack its files in time") from None
        return answer

    async def peer_files(self, params: dict[str, Any]) -> dict[str, Any]:
        """Pack the files of this node."""
        span = (str(params["since_ms"] / 1000), str(params["until_ms"] / 1000))
        try:
            # In a thread, because the reason for a report may be a disk that hangs.
            folder = await asyncio.to_thread(tempfile.TemporaryDirectory, prefix="vigil-report-")
            try:
                archive = Path(folder.name, "files.tar.bz2")
                command = (*_COMMAND, str(archive), *span, *params["secrets"])
                ended = await run_process(command, base_environment(self.node.executing.runner.paths), LIMIT_MS)
                content = await asyncio.to_thread(archive.read_bytes)
            finally:
                await asyncio.to_thread(folder.cleanup)
        except OSError as error:
            raise ApiError(errors.REFUSED, str(error)) from None
        if ended.code != 0 or len(content) > MAX_ARCHIVE_BYTES:
            said = ended.stderr.decode("utf-8", "replace").strip().splitlines() or ["they were not packed in time"]
            why = f"more than {MAX_ARCHIVE_BYTES >> 20} MiB; choose a shorter time" if ended.code == 0 else said[-1]
            raise ApiError(errors.REFUSED, why)
        return {"archive": base64.b64encode(content).decode("ascii")}


def _is_pattern(text: str) -> bool:
    try:
        re.compile(text)
    except re.error:
        return False
    return True
