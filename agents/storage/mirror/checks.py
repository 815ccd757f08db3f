"""The lasting conditions of mirrored folders. It reads no tree: the keeper reports the files that it cannot copy."""

import shutil

from agents.checks.check import Check, Result, stamps
from agents.storage.mirror import inventory, mounts
from agents.storage.mirror.scope import Scope


def folders(check: Check) -> Result:
    scope = Scope.of(check.given["paths"], check.given["exclude"])
    return Result(
        inventory.lasting(scope),
        folders=[each for each in mounts.mounted() if scope.has(each)],
        stamps=stamps("/etc/fstab", shutil.which("rsync") or "/usr/bin/rsync", *scope.roots),
    )
