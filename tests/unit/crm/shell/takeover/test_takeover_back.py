"""The way back to Pacemaker, as far as it needs no machine."""

from pathlib import Path
from typing import Any, cast

import pytest

from crm.shell.cluster import service
from crm.shell.session import ShellError
from crm.shell.takeover import steps


def test_pacemaker_is_not_started_while_vigild_is_about_to_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The unit may wait for vigil-sbd. Disabling it does not end its start."""
    monkeypatch.setattr(service, "is_known", lambda: True)
    monkeypatch.setattr(service, "may_run", lambda unit: True)
    monkeypatch.setattr(service, "state", lambda: "activating")
    with pytest.raises(ShellError, match="vigild is starting"):
        steps.back(cast("Any", None), tmp_path)
