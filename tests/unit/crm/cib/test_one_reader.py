"""Only a few modules know how a history stores results. All others ask `crm.cib.history` and `crm.cib.states`."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[4]
ALLOWED = {
    "crm/cib/history.py": "the reader",
    "crm/core/controller/interlock_guard.py": "the interlock is the independent check, with its own rules",
    "agents/runner/diagnosis/hints.py": "agents may not import crm",
    "agents/types.py": "it documents the numbers",
}


def test_no_other_module_names_the_attributes_of_a_result() -> None:
    sources = (path for package in ("agents", "crm", "fencing", "messaging") for path in (ROOT / package).rglob("*.py"))
    naming = {str(path.relative_to(ROOT)) for path in sources if re.search(b"rc-code|op-status", path.read_bytes())}
    assert naming == ALLOWED.keys()
