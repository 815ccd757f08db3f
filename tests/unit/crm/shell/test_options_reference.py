"""The reference page of options matches the tables, and the tables match the code."""

import os
import re
from pathlib import Path

from crm.cib import options
from crm.shell.pages import options_page

ROOT = Path(__file__).resolve().parents[4]
PAGE = ROOT / "docs/reference/options.md"
TABLES = (
    options.CLUSTER_PROPERTIES,
    options.RESOURCE_META,
    options.CLONE_META,
    options.GROUP_META,
    options.OPERATION_META,
    options.ALERT_META,
)
NOT_READERS = (
    "crm/cib/options.py",
    "crm/workflows/migration/",
    "crm/cib/upgrades.py",
    "crm/cib/validation/checks.py",
    "crm/shell/",
    "crm/shell/lab/",
)
FOR_PEOPLE = {"cluster-infrastructure", "dc-version", "last-lrm-refresh", "description", "comment"}
"""Options that only people read. The cluster or people write them."""


def test_the_page_matches_the_tables() -> None:
    """VIGIL_WRITE_DOCS=1 writes it anew."""
    if os.environ.get("VIGIL_WRITE_DOCS"):
        PAGE.write_text(options_page.render(), encoding="utf-8")
    assert PAGE.read_text(encoding="utf-8") == options_page.render(), (
        "crm options --markdown > docs/reference/options.md"
    )


def test_an_option_is_read_somewhere_or_the_page_says_that_it_has_no_effect() -> None:
    paths = (path for path in (ROOT / "crm").rglob("*.py") if not str(path.relative_to(ROOT)).startswith(NOT_READERS))
    source = "\n".join(path.read_text(encoding="utf-8") for path in paths)
    words = set(re.findall(r"[\"']([\w#.-]+)[\"']", source))
    words |= {value for name, value in vars(options).items() if isinstance(value, str) and name in source}
    unread = set()
    for table in TABLES:
        for option in table.values():
            names = {spelling for name in (option.name, *option.aliases) for spelling in (name, name.replace("-", "_"))}
            if not names & words:
                unread.add(option.name)
    assert unread - FOR_PEOPLE == options.WITHOUT_EFFECT, (
        "crm.cib.options.WITHOUT_EFFECT must list the options that no code reads"
    )


def test_every_option_says_what_it_takes_and_does() -> None:
    for table in TABLES:
        for option in table.values():
            assert option.effect.endswith(".") and option.type.expected, option.name
            plain = option.default and not any(word in option.default for word in (" ", "%H"))
            assert not plain or option.type.accepts(option.default), f"{option.name}: default {option.default}"
