"""The documentation lists exactly the records and metrics that the code has."""

import re
from pathlib import Path

from crm.core.events import select, words

ROOT = Path(__file__).resolve().parents[5]
RECORDED = re.compile(r"(?:\bRecord|\bTell|\brecord|\bto_the_end)\(\s*\"([a-z_]+)\"(?:,| if| ok)")
METRIC = re.compile(r"\"((?:vigil|ha_cluster)_[a-z_]+)\"")
NAME = re.compile(r"`([a-z_]+)`")


def code(*folders: str) -> str:
    paths = [path for folder in folders for path in sorted((ROOT / folder).rglob("*.py"))]
    return "\n".join(path.read_text(encoding="utf-8") for path in paths)


def recorded() -> set[str]:
    text = code("crm/core/controller", "crm/daemon", "crm/health/alerts")
    assert 'Record("fenced" if ok else "fence_failed"' in text
    return set(RECORDED.findall(text)) | {"fenced", "fence_failed"}


def first_column(page: str, heading: str) -> set[str]:
    text = (ROOT / page).read_text(encoding="utf-8").partition(f"\n{heading}\n")[2].partition("\n## ")[0]
    cells = [line.split("|")[1] for line in text.splitlines() if line.startswith("| `")]
    return {name for cell in cells for name in NAME.findall(cell)}


def test_the_reference_names_every_record_and_no_other() -> None:
    assert first_column("docs/reference/daemon.md", "## Events") == recorded()


def test_every_record_has_a_sentence() -> None:
    assert recorded() - words.SENTENCES.keys() <= {"quorum_changed"}, (
        "quorum_changed is shown by its fields, which depend on the change"
    )


def test_every_record_is_of_a_kind_that_can_be_asked_for() -> None:
    assert frozenset[str]().union(*select.GROUPS.values()) == recorded()


def test_the_reference_names_every_metric_and_no_other() -> None:
    text = code("crm/health/metrics") + (ROOT / "crm/daemon/observers/metrics.py").read_text(encoding="utf-8")
    assert first_column("docs/reference/metrics.md", "## Metrics") == set(METRIC.findall(text))


def test_the_reference_of_alerts_names_every_variable() -> None:
    text = (ROOT / "docs/reference/alerts.md").read_text(encoding="utf-8")
    source = (ROOT / "crm/health/alerts/alert_events.py").read_text(encoding="utf-8")
    given = set(re.findall(r"\b([a-z_]+)=record|\b(?:node|task|rc|desc|rsc|status|nodeid)(?==)", source))
    wanted = {"kind", "node", "recipient", "desc", "nodeid", "task", "rc", "rsc", "target_rc", "status", "interval"}
    wanted |= {"exec_time", "attribute_name", "attribute_value", "timestamp", "timestamp_epoch", "timestamp_usec"}
    wanted |= {"node_sequence", "version", "cause"}
    assert given - {""} <= wanted
    assert set(re.findall(r"`CRM_alert_([a-z_]+)`", text)) >= wanted
