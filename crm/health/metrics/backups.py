"""Provide the metrics of `crm backup`. The time 0 stands for never, so a rule about the age also finds that."""

from lxml.etree import _Element

from crm.health.backups import list_standings
from crm.health.metrics.exposition import Family, gauge


def of_backups(document: _Element) -> list[Family]:
    saved = gauge("vigil_backup_timestamp_seconds", "The moment of a service's last backup, seconds since 1970")
    proven = gauge("vigil_backup_proof_timestamp_seconds", "When one of its backups was last restored for a test")
    failed = gauge("vigil_backup_failed", "Whether the last attempt at a backup or at a proof has failed")
    for each in list_standings(document):
        saved.add(each.saved_s, service=each.service)
        proven.add(each.proven_s, service=each.service)
        failed.add(int(bool(each.unsaved)), service=each.service, work="backup")
        failed.add(int(bool(each.unproven)), service=each.service, work="proof")
    return [saved, proven, failed]
