"""An operation that is under way has no time of its own. The status derives it from the operation before it."""

import pytest
from lxml import etree

from crm.health.status.read import read

NOW = 1_700_000_000
UUID = "11111111-2222-3333-4444-555555555555"
CIB = """\
<cib have-quorum="1"><configuration><crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes>
<resources><primitive id="web" class="ocf" provider="pacemaker" type="Dummy"/></resources></configuration>
<status>{0}</status></cib>"""
STATE = (
    '<node_state id="{0}" uname="n{0}" in_ccm="true" crmd="online" join="member" expected="member"><lrm id="{0}">'
    '<lrm_resources><lrm_resource id="web" class="ocf" provider="pacemaker" type="Dummy">{1}</lrm_resource></lrm_resources>'
    "</lrm></node_state>"
)


def entry(task: str, transition: int, call: int, status: int = 0, **more: str) -> str:
    key = f"{call + 2}:{transition}:0:{UUID}"
    rc = 193 if status else 0
    given = "".join(f' {name.replace("_", "-")}="{value}"' for name, value in more.items())
    return (
        f'<lrm_rsc_op id="{"pending" if status else "done"}-web_{task}_0" operation_key="web_{task}_0" operation="{task}" '
        f'transition-key="{key}" transition-magic="{status}:{rc};{key}" call-id="{call}" rc-code="{rc}" op-status="{status}" '
        f'interval="0"{given}/>'
    )


@pytest.mark.parametrize(
    ("stop", "start", "flags"),
    [
        (entry("stop", 7, 5, last_rc_change=f"{NOW - 60}", exec_time="2000"), entry("start", 7, -1, -1), ("since 22:12:22",)),
        (entry("stop", 6, 5, last_rc_change=f"{NOW - 60}"), entry("start", 7, -1, -1), ()),
        ("", entry("start", 7, -1, -1, last_rc_change=f"{NOW - 5}"), ("since 22:13:15",)),
        ("", entry("start", 7, -1, -1), ()),
    ],
    ids=["after a stop", "long after a stop", "with its own time", "unknown"],
)  # fmt: skip
def test_a_start_says_since_when(
    stop: str, start: str, flags: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("crm.policy.reasons.facts.ahead_of_utc", lambda moment: 0)
    cib = etree.fromstring(CIB.format(STATE.format(1, stop) + STATE.format(2, start)))
    (web,) = read(cib, None, NOW).resources
    assert (web.state.value, web.nodes, web.flags) == ("Starting", ("n2",), flags)


def test_a_stopped_service_says_since_when() -> None:
    stopped = entry("start", 5, 4, last_rc_change=f"{NOW - 90}") + entry("stop", 6, 5, last_rc_change=f"{NOW - 60}")
    cib = etree.fromstring(CIB.format(STATE.format(1, stopped) + STATE.format(2, "")))
    (web,) = read(cib, None, NOW).resources
    assert (web.state.value, web.since) == ("Stopped", NOW - 60)
