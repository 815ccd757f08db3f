"""What the steps of all set-ups need to read the values that another node has sent."""

import re
from collections.abc import Mapping
from typing import Any, Final

UNIT_NAME: Final = re.compile(r"[A-Za-z0-9_][A-Za-z0-9:_.@\\-]{0,254}")
"""The characters of systemd.unit(5). They exclude the patterns and options of systemctl."""


def known(kind: Any, values: Mapping[str, Any]) -> Any:
    """Leave out the facts that only a newer node knows."""
    return kind(**{name: value for name, value in values.items() if name in kind.__dataclass_fields__})
