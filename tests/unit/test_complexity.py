"""No new function is more complex than `LIMIT`. Those of complex_functions.txt are older than this rule."""

from pathlib import Path

import pytest
from radon.complexity import cc_visit
from radon.visitors import Function

LIMIT = 20
ROOT = Path(__file__).resolve().parents[2]
OLDER = Path(__file__).with_name("complex_functions.txt")


def too_complex(package):
    for path in sorted((ROOT / package).rglob("*.py")):
        functions = [each for each in cc_visit(path.read_text("utf-8")) if isinstance(each, Function)]
        for each in functions:
            functions += each.closures
            if each.complexity > LIMIT:
                yield f"{path.relative_to(ROOT)} {each.fullname}"


@pytest.mark.parametrize("package", ["agents", "crm", "fencing", "messaging"])
def test_only_older_functions_are_above_the_limit(package):
    found = set(too_complex(package))
    older = {line for line in OLDER.read_text("utf-8").splitlines() if line.startswith(f"{package}/")}
    assert not found - older, f"split these functions; radon counts more than {LIMIT} paths in each"
    assert not older - found, f"delete these lines of {OLDER.name}"
