"""Code cites sections of docs/internals/policy-engine/ by name: `(spec: Choosing a node)`. Each of them exists."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[4]
CITATION = re.compile(r"\(spec: ([A-Z][^()]*)\)")


def test_cited_sections_of_the_specification_exist() -> None:
    pages = [page.read_text(encoding="utf-8") for page in ROOT.glob("docs/internals/policy-engine/*.md")]
    known = {title for page in pages for title in re.findall(r"^#+ (.+)$", page, re.MULTILINE)}
    cited = {
        (source.name, " ".join(name.split()))
        for folder in ("crm/policy", "tests/scenarios/policy")
        for source in ROOT.glob(f"{folder}/**/*.py")
        for names in CITATION.findall(source.read_text(encoding="utf-8"))
        for name in names.split(";")
    }
    assert len(cited) > 100
    assert sorted((where, name) for where, name in cited if name not in known) == []
