"""A drill claims no more than it has tested."""

from typing import Any

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.health.proof import Evidence
from crm.workflows.drill.questions import Examination
from crm.workflows.drill.result import Outcome, Visit


class Asker:
    """A node that sees one fingerprint. Without one, it runs 0.6.0."""

    def __init__(self, shown: str | None) -> None:
        self._shown = shown

    def call(self, method: str, /, **params: Any) -> Any:
        if self._shown is None:
            raise ApiError(errors.FAILED, "the check is unknown")
        return {params["checks"]: self._shown}

    def close(self) -> None:
        return


def test_another_certificate_is_noticed() -> None:
    made = Examination(Evidence("sync", "n1"), certificates={("10.0.0.9", 22000): "ab"})
    told = {shown: made.compare_certificates(Asker(shown), "n1", "n2") for shown in ("ab", "cd", "", None)}
    assert told["ab"] == told[None] == ("", ())
    assert "n2 shows another TLS certificate at port 22000" in told["cd"][1][0] and "no TLS handshake" in told[""][0]


def test_an_open_port_is_no_service() -> None:
    def told(outcome: Outcome, *answered: str) -> str:
        return Visit("n2", outcome, asked_by="n1", answered=answered).sentence("shop")

    assert "n2 has served shop" in told(Outcome.SERVED, "http://10.0.0.9/", "tcp://10.0.0.9:22")
    assert "has served" not in told(Outcome.SERVED, "tcp://10.0.0.9:22")
    assert "n1 got an answer from tcp://10.0.0.9:22" in told(Outcome.UNTESTED, "tcp://10.0.0.9:22")
