"""Stops that nearly needed their whole timeout: status names them although the resource has started again."""

import pytest
from lxml import etree
from test_replication import cib

from crm.api.status_answer import StatusAnswer
from crm.cib.records import slow_stops
from crm.forecast.rehearsal.fault_simulation import recorded
from crm.health.status import notices


def status(took_ms: str, timeout: str) -> list[str]:
    from crm.admin.verbs.resources import state_in

    document = cib("ocf:vigil:Dummy", {"slow-stop-data": took_ms}, {})
    primitive = document.find(".//primitive")
    assert primitive is not None
    primitive.append(
        etree.fromstring(f'<operations><op id="s" name="stop" interval="0" timeout="{timeout}"/></operations>')
    )
    assert recorded(document)["data", "stop"] == int(took_ms)
    found = notices.read(state_in(document), StatusAnswer(), quorate=True, live=False)
    return [each.cause for each in found if "last stop" in each.cause]


def test_status_names_a_slow_stop_until_it_gets_more_time() -> None:
    assert status("17000", "20s") == ["The last stop of data on n1 took 17.0 s of the 20 s that it may take."]
    assert status("17000", "60s") == []


@pytest.mark.parametrize(
    ("took_ms", "timeout_ms", "known", "expected"),
    [
        (17_000, 20_000, {}, {"slow-stop-data": "17000"}),
        (17_000, 20_000, {"slow-stop-data": "16000"}, {"slow-stop-data": "17000"}),
        (17_000, 60_000, {}, {}),
        (3_000, 20_000, {}, {}),
        (3_000, 20_000, {"slow-stop-data": "17000"}, {"slow-stop-data": None}),
        (900, 1_000, {}, {}),  # A stop of less than a second is never reported.
    ],
)
def test_only_the_last_stop_is_recorded(
    took_ms: int, timeout_ms: int, known: dict[str, str], expected: dict[str, str | None]
) -> None:
    assert slow_stops.after_stop("data:0", took_ms, timeout_ms, known) == expected
