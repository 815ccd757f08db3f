"""A purge of the package keeps the files of applications. The script runs on a copy whose paths lead to a folder."""

import re
import subprocess
from pathlib import Path

POSTRM = Path(__file__).parents[2] / "install/deb/postrm"
STATE = ("cib/cib.xml", ".hidden", "folders/shop/ledger", "folders/shop/incoming/part", "folders/wiki/ledger")


def purge(root: Path, *files: str) -> tuple[set[str], str]:
    """Return the files that a purge leaves of these, and what it prints."""
    for each in (root / "var/lib" / name for name in files):
        each.parent.mkdir(parents=True, exist_ok=True)
        each.write_text("data")
    (root / "var/lib/vigil/folders/wiki/deleted/empty").mkdir(parents=True)
    script = re.sub(r"(?<=[ =])/(?=etc|run|usr|var)", f"{root}/", POSTRM.read_text(encoding="utf-8"))
    assert not re.search(r"(?<![\w-])/(etc|run|usr|var)/", script.replace(str(root), "root"))
    no_machine = "getent() { false; }; findmnt() { false; }\n"
    ended = subprocess.run(
        ["sh", "-c", no_machine + script, "postrm", "purge"], capture_output=True, text=True, check=True
    )
    left = {str(each.relative_to(root / "var/lib")) for each in root.rglob("*") if each.is_file()}
    return left, ended.stdout


def test_a_purge_leaves_nothing_of_the_cluster(tmp_path: Path) -> None:
    assert purge(tmp_path, *(f"vigil/{each}" for each in STATE)) == (set(), "")
    assert not (tmp_path / "var/lib/vigil").exists()


def test_a_purge_keeps_and_names_what_may_be_the_only_copy(tmp_path: Path) -> None:
    places = (*(f"vigil/folders/shop/{each}" for each in ("aside", "deleted", "replaced")), "vigil-volumes")
    kept = {f"{each}/an order" for each in places}
    left, said = purge(tmp_path, *kept, *(f"vigil/{each}" for each in STATE))
    assert left == kept
    assert re.findall(rf"stay in {tmp_path}/var/lib/(\S+)\. ", said) == list(places)
