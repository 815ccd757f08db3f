"""Tells a process from a later one with the same id. vigild loads this module, so it avoids pathlib."""


def start_time(pid: int) -> str:
    """Return the start time of a process in the kernel's ticks; empty when it has ended or is a zombie."""
    try:
        with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as file:  # noqa: PTH123
            fields = file.read().rpartition(")")[2].split()
    except OSError:
        return ""
    return "" if fields[0] in ("Z", "X") else fields[19]
