"""Print `crm status` for programs, in the long-standing format of `crm_mon` that they parse.

This format is used if the output is no terminal, and with the words of crmsh (`crm status full`).
"""

from collections.abc import Sequence
from typing import Any, Final
lazy from html import escape
lazy from importlib.metadata import version

from lxml import etree

from crm.shell.session import LiveSession, Session, ShellError
lazy from crm.admin.verbs import migrations, overview
lazy from crm.admin.verbs.overview.text import DEFAULT, SUMMARY, View, report
lazy from crm.admin.verbs.resources import state_in, state_of
lazy from crm.health.row import Level
lazy from crm.health.status import containers, last_served
lazy from crm.health.status.headline import shown_notices, stopped_service
lazy from crm.health.status.model import Notice
lazy from crm.health.status.verdict import absent, fencing_of, why_absent
lazy from crm.policy.model import Primitive
lazy from crm.policy.render.status import Detail
lazy from crm.shell.status.show import get

SWITCHES: Final[dict[str, dict[str, bool]]] = {
    "full": {"by_node": True, "tickets": True, "inactive": True, "failcounts": True, "timing": True},
    "bynode": {"by_node": True},
    "inactive": {"inactive": True},
    "ops": {"operations": True},
    "timing": {"timing": True},
    "failcounts": {"failcounts": True},
    "tickets": {"tickets": True},
    "detail": {"in_detail": True},
    "brief": {"brief": True},
    "verbose": {},
    "quiet": {},
    "noheaders": {},
}
"""Words of the command, and the parts of the view that each one adds."""
WORDS: Final = (*SWITCHES, "simple", "xml", "html")


def show(session: Session, words: Sequence[str] = ()) -> None:
    """Print the status. Without words the list includes stopped resources, as in crmsh."""
    for word in words:
        if word not in WORDS:
            raise ShellError(f"{word!r} is not known; expected {', '.join(WORDS)}")
    if "xml" in words:
        print(overview.xml_document(session.target, " ".join(("crm_mon", "-1", "--as-xml"))), end="")
    elif "html" in words:
        print(_page(_lines(session, words)))
    elif "simple" in words:
        print(_simple(session))
    else:
        print("\n".join(_lines(session, words)))


def _lines(session: Session, words: Sequence[str]) -> list[str]:
    """Return crm_mon's text. For a running cluster without words, add Vigil's headline and notices."""
    about = session.overview() if isinstance(session, LiveSession) else None
    cib = session.query_cib()
    state = state_in(cib)
    lines = report(
        state,
        _view(words, _software(cib, live=session.live)),
        about.fencing.history if about else (),
    )
    if about is None or words:
        return lines
    from crm.health.status.read import of_state

    status = of_state(state, cib, about)
    online = sum(node.state not in ("offline", "UNCLEAN", "pending") for node in status.nodes)
    parts = [
        status.name or "cluster",
        f"{online} of {len(status.nodes)} nodes online",
        "quorum" if status.quorate else "NO QUORUM",
        f"DC {status.dc}" if status.dc else "no DC",
        status.activity or "idle",
    ]
    notices = shown_notices(status)
    down = stopped_service(status)
    urgent = [each for each in notices if each.level is Level.ERROR or (down and each.text == down.cause)]
    others = [each for each in notices if each not in urgent]
    first = [line for notice in urgent for line in _notice(notice)]
    return [
        *first,
        *([""] if first else []),
        *lines,
        "",
        f"health: {status.verdict.summary}",
        " · ".join(parts),
        *(f"  {why_absent(status, node)}." for node in absent(status) if fencing_of(status, node)),
        *(line for notice in others for line in _notice(notice)),
        *(f"  {line}" for line in migrations.under_way(state.all_resources)),
        *(
            f"  {each.resource}: {each.node} {each.in_full}"
            for each in status.standbys
            if each.copying or not each.endangers
        ),
        *(f"  {line}" for line in containers.describe(status.containers)),
        *(f"  {line}" for line in last_served.sentences(status.spares)),
    ]


def _notice(notice: Notice) -> list[str]:
    """Return the lines of a notice: the sentence, and below it what to do. Only what needs attention has a "!"."""
    mark = "-" if notice.level is Level.NOTICE else "!"
    return [f"  {mark} {notice.text}", *(f"    {line}" for line in notice.hint.splitlines())]


def _view(words: Sequence[str], software: tuple[str, str]) -> View:
    chosen = {"inactive": not words}
    for word in words:
        chosen |= SWITCHES.get(word, {})
    sections = DEFAULT | {name for name in ("operations", "failcounts", "tickets") if chosen.get(name)}
    return View(
        sections=(sections | ({"operations"} if chosen.get("timing") else set()))
        - (set(SUMMARY) if "noheaders" in words else set()),
        detail=Detail(
            inactive=chosen["inactive"], instances=chosen.get("in_detail", False), brief=chosen.get("brief", False)
        ),
        by_node=chosen.get("by_node", False),
        timing=chosen.get("timing", False),
        quiet="quiet" in words,
        software=software,
    )


def _software(cib: etree._Element, *, live: bool) -> tuple[str, str]:
    """Return the name and version of the cluster's software, for a CIB that does not have them.

    The version is slow to find, so it is "unknown" where it is not shown.
    """
    if any(pair.get("name") == "dc-version" for pair in cib.iterfind("configuration/crm_config//nvpair")):
        return "vigil", "unknown"
    if not live:
        return "unknown", "unknown"
    return "vigil", version("vigil")


def _simple(session: Session) -> str:
    """Return one line in the format that nagios reads."""
    state = state_of(session.target)
    if state.dc_node is None:
        return "CLUSTER WARN: No DC"
    offline = [node.name for node in state.nodes if not node.online and not node.is_remote]
    if offline:
        return f"CLUSTER WARN: offline node: {', '.join(offline)}"
    # The line of a file stays that of crm_mon.
    if session.live and not (status := get(session)).good:
        return f"CLUSTER WARN: {status.verdict.problems[0].cause}"
    instances = [each for each in state.all_resources if isinstance(each, Primitive) and not each.removed]
    online = sum(1 for node in state.nodes if node.online)
    return f"CLUSTER OK: {online} nodes online, {len(instances)} resource instances configured"


def _page(lines: list[Any]) -> str:
    text = escape("\n".join(lines))
    return (
        f'<!DOCTYPE html>\n<html><head><meta charset="utf-8"><title>Cluster status</title></head>\n'
        f"<body><pre>{text}</pre></body></html>"
    )
