"""A rehearsed failure takes the place of an earlier one, and must not look like that of another definition."""

from crm.cib import xml
from crm.forecast.rehearsal.fault_simulation import keep_digest
from crm.policy import inject


def test_the_digest_of_a_failed_probe_does_not_stay():
    history = xml.parse_fragment(
        """<lrm_resource id="web">
        <lrm_rsc_op id="web_last_failure_0" operation_key="web_monitor_0" call-id="1" op-digest="probe"/>
        <lrm_rsc_op id="web_monitor_1000" operation_key="web_monitor_1000" call-id="3" op-digest="monitor"/>
        </lrm_resource>"""
    )
    failure = inject.parse_spec("web_monitor_1000@n1=1")
    inject.add_result(history, failure, 1)
    keep_digest(history, failure)
    assert [entry.get("op-digest") for entry in history] == ["monitor", "monitor"]
