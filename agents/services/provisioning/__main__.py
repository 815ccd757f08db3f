"""Runs one step on the node of a service: `python -m agents.services.provisioning compare|apply`."""

from dataclasses import asdict
from ssl import SSLError
from typing import Any

from agents.checks.step_program import serve
from agents.common.foreign_text import unescape_path
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.runner.host import StepError, has_systemd
from agents.services.provisioning import session
from agents.services.provisioning.manifest import Gap


def _perform(step: str, job: dict[str, Any]) -> dict[str, Any]:
    places = {name: list(map(unescape_path, job[name])) for name in ("data", "left")}
    subject = session.describe(job["units"], job["home"], files=job["files"], shared=job["shared"], **places)
    order = session.Order(session.Action(step), job["to"], subject, job["home"], bool(job["other_versions"]))
    try:
        return asdict(session.lead(order) if has_systemd() else Gap())
    except ConnectionError, SSLError:
        raise StepError(f"the connection to {order.node} has ended; see:  crm status") from None
    except ApiError as error:
        if error.code == errors.UNKNOWN_METHOD and order.action is session.Action.COMPARE:
            return {"is_older": True}
        raise


if __name__ == "__main__":
    serve(_perform, StepError, ApiError)
