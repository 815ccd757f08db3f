"""An agent that runs by hand gets the values of its secrets, and never starts or checks with their mark."""

from unittest.mock import Mock

import pytest

from agents.common.ipc.errors import ApiError
from agents.types import AgentId, Operation
from crm.admin.verbs import run_agent

DENIED = ApiError("permission-denied", "only root")


@pytest.mark.parametrize(
    ("action", "answer", "given"),
    [("monitor", {"value": "sesame"}, ["sesame"]), ("monitor", DENIED, []), ("stop", DENIED, ["lrm://"])],
)
def test_only_a_stop_runs_without_its_secret(action, answer, given, monkeypatch):
    ran = []
    monkeypatch.setattr(run_agent, "execute", ran.append)
    operation = Operation(AgentId.parse("ocf:vigil:MariaDB"), action, "db", {"password": "lrm://"})
    run_agent.execute_with_secrets(Mock(call=Mock(side_effect=[answer])), operation)
    assert [each.parameters["password"] for each in ran] == given
