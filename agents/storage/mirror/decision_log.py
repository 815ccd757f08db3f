"""Puts into words what the keeper has based a decision on (sans-I/O). The lines go to its log."""

from collections.abc import Collection, Mapping

from agents.common.formats.replication_record import ReplicationRecord
from agents.storage.mirror.rules import Progress, Report


def of_copies(record: ReplicationRecord | None, reports: Mapping[str, Report]) -> str:
    copies = (f"{node} {_copy(each)}" for node, each in sorted(reports.items()))
    return "; ".join((*copies, f"the record is {record.text()}" if record else "there is no record"))


def of_spares(spares: Mapping[str, Progress], running: Collection[str], end: int | None) -> str:
    def spare(node: str, each: Progress) -> str:
        reached = "is not complete" if each.tick is None else f"has reached tick {each.tick}"
        store = f", and a store by {each.store_lag_s:.0f} s" if each.store_lag_s else ""
        return f"{node} {reached}, lags by {each.lag_s:.0f} s{store}{'' if node in running else ', and does not run'}"

    ended = () if end is None else (f"the service has ended at tick {end}",)
    return "; ".join((*(spare(*each) for each in sorted(spares.items())), *ended))


def _copy(report: Report) -> str:
    report = report._replace(crashed=report.crashed and not report.sending)
    marks = [name for name in ("informed", "sending", "crashed", "resting") if getattr(report, name)]
    if report.end is not None:
        marks.append(f"ended at tick {report.end}")
    if report.lost:
        marks.append(f"has lost {report.lost} files")
    if report.work:
        marks.append(f"{report.work} work: {report.summary}")
    return ", ".join((f"{report.health or 'stopped'} at {list(report.front or report.position)}", *marks))
