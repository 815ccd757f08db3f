"""Measures how long a service may have been out of order when its monitor fails.

The service was last known to work at the beginning of the last run that passed. A run that times out has had no answer
since its own beginning. The result goes into the failure's entry, so every member counts the outage from there.
"""

from dataclasses import replace

from agents.types import ExecStatus, Lapse, OperationResult
from crm.core.executor import history
from crm.core.executor.resource import Job, Repeat


def measured(repeat: Repeat, job: Job, result: OperationResult, now_ms: int) -> OperationResult:
    """Note a run of a recurring operation. Return its result, with a lapse if it has failed."""
    if not history.failed(job.order, result.rc, result.status):
        repeat.passed_ms = max(repeat.passed_ms, job.sent_ms)
        return result
    failed_ms = job.sent_ms if result.status is ExecStatus.TIMEOUT else now_ms
    own = Lapse(now_ms - failed_ms, max(0, failed_ms - repeat.passed_ms))
    return replace(result, lapse=result.lapse or own)
