"""Lets the host's disk look half empty. The folders' bin would give way on a full one."""

from shutil import disk_usage

SMALL_BYTES = 1 << 30
"""A smaller disk is one that a test has made, to fill it."""


def usage(path):
    """Stands in for `shutil.disk_usage`."""
    real = disk_usage(path)
    return real if real.total < SMALL_BYTES else real._replace(total=1 << 40, used=1 << 39, free=1 << 39)
