"""Only code that writes, converts or prints XML reads the value of an `nvpair`. All others ask `crm.cib.settings`."""

import re
from pathlib import Path

import pytest

from crm.cib import options, values
from crm.cib.settings import Setting
from crm.core.executor import types
from crm.core.remote_link import channel
from crm.daemon.remote import command
from fencing import devices

ROOT = Path(__file__).resolve().parents[4]
ALLOWED = {
    "crm/cib/settings.py": "the reader",
    "crm/cib/nvsets.py": "the reader's sets",
    "agents/keeper/cluster.py": "it writes its record, and agents may not import crm.cib",
    "agents/databases/lag_agent.py": "it writes its verdicts, and agents may not import crm.cib",
    "agents/network/cloud/cluster.py": "it reads the provider's fence device, and agents may not import crm.cib",
    "fencing/checks.py": "it checks each written pair, and may not import crm",
    "crm/cib/validation/checks.py": "it checks each written pair",
    "crm/cib/validation/without_fencing.py": "it checks the pairs in the text of a change",
    "crm/policy/settings.py": "it says why a written pair is not the one in effect",
    "crm/cib/records/acceptances.py": "it writes these records",
    "crm/cib/records/backups.py": "it writes these records",
    "crm/cib/records/older_programs.py": "it writes these records",
    "crm/workflows/backup/moving.py": "it rewrites the addresses in pairs",
    "crm/cib/records/certificates.py": "it writes these records",
    "crm/cib/records/local_data.py": "it writes these records",
    "crm/cib/records/updates.py": "it writes these records",
    "crm/cib/windows.py": "it writes the pairs of a window",
    "crm/cib/ownership.py": "it moves records between documents",
    "crm/cib/settling.py": "it rewrites the pairs of a change",
    "crm/cib/upgrades.py": "it converts old syntax",
    "crm/core/controller/status/elements.py": "it writes transient attributes",
    "crm/core/controller/status/reading.py": "it reads back the transient attributes that the controller writes",
    "crm/console/change_summary.py": "it prints the pairs that differ between two versions",
    "crm/console/forms/pairs.py": "a form edits the written pairs",
    "crm/admin/editing/elements.py": "it merges written pairs",
    "crm/admin/editing/grammar/attributes.py": "it prints pairs",
    "crm/admin/editing/named_resources.py": "it rewrites the names in pairs",
    "crm/forecast/review/mixed_versions.py": "it checks each written pair, in effect or not",
    "crm/admin/editing/obsolete_options.py": "it converts old options",
    "crm/admin/editing/single_values.py": "it writes a pair, and returns the old text",
    "crm/policy/inject.py": "it writes fail counts",
    "crm/shell/commands/node.py": "it prints pairs",
    "crm/workflows/migration/exporting/pacemaker_cib.py": "it converts pairs for Pacemaker",
    "crm/shell/takeover/watchdog.py": "it converts a pair",
    "crm/shell/takeover/sbd.py": "it converts a pair",
    "crm/admin/verbs/attributes.py": "it asks a daemon for the names of guests, without the whole CIB",
    "crm/admin/editing/grammar/options.py": "it prints pairs",
    "crm/admin/verbs/lifecycle.py": "it replaces the pairs that would override a new one",
    "crm/admin/verbs/pairs.py": "it prints written pairs, as crm_attribute does",
    "crm/admin/verbs/values.py": "it prints and deletes written pairs",
    "crm/admin/verbs/renaming.py": "it rewrites the names in pairs",
    "crm/admin/verbs/secrecy.py": "it hides each written secret, in effect or not",
    "crm/admin/verbs/secrets.py": "it lists each written mark of a secret, in effect or not",
    "crm/forecast/why/connected.py": "it writes the capacities of a smaller CIB",
}
INDEPENDENT = "crm/simulator/"
"""The simulator checks the product, so it must not share its reader."""
READS = re.compile(r"""([\w\]]+)\.(?:get\(|attrib\[)["']value["']|@value""")
NO_PAIRS = {"expression", "condition", "params", "given", "term", "op", "recipient"}
"""Names for the other things that have a `value`."""


def reads_pairs(path: Path) -> bool:
    text = path.read_text(encoding="utf-8")
    lines = (line for line in text.splitlines() if 'iter("expression")' not in line)
    names = {match[1] for line in lines for match in READS.finditer(line)}
    return "nvpair" in text and bool(names - NO_PAIRS)


def test_no_other_module_reads_the_value_of_a_pair() -> None:
    sources = (path for package in ("agents", "crm", "fencing", "messaging") for path in (ROOT / package).rglob("*.py"))
    reading = {str(path.relative_to(ROOT)) for path in sources if reads_pairs(path)}
    assert {name for name in reading if not name.startswith(INDEPENDENT)} == ALLOWED.keys()


@pytest.mark.parametrize(
    ("constant", "option"),
    [
        (types.DEFAULT_TIMEOUT_MS, options.OPERATION_META["timeout"]),
        (devices.DEFAULT_TIMEOUT_MS, options.FENCING["pcmk_reboot_timeout"]),
        (channel.PORT, options.RESOURCE_META["remote-port"]),
        (command.PORT, options.RESOURCE_META["remote-port"]),
    ],
)
def test_a_part_that_works_without_a_cib_has_the_default_of_the_table(constant: int, option: options.Option) -> None:
    default = Setting(option.name, None, option)
    assert constant == (default.ms if option.type is values.INTERVAL else default.number)
