"""What each request to the mock provider goes through, whatever its API: outages, the credential, the rate limit."""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import Enum, auto

from crm.shell.lab.provider.faults import Fault
from crm.shell.lab.provider.project import Project


@dataclass(frozen=True, slots=True)
class Request:
    """`path` lacks `prefix`, and the query. The names in `headers` are in lower case. `caller`: a node, or empty."""

    method: str
    path: str
    query: str = ""
    headers: Mapping[str, str] = frozendict()
    body: bytes = b""
    caller: str = ""
    prefix: str = ""


@dataclass(frozen=True, slots=True)
class Answer:
    status: int
    content_type: str
    body: bytes
    headers: Mapping[str, str] = frozendict()


class NoAnswer(Enum):
    RESET = auto()
    SILENCE = auto()


class Refusal(Exception):
    """An error, with the status and the code of one API."""

    def __init__(self, status: int, code: str, message: str) -> None:
        super().__init__(message)
        self.status, self.code = status, code


class Budget:
    """A token bucket. `left` is the number of requests that may be sent at once."""

    def __init__(self, size: int, refill_per_s: float, now_s: float) -> None:
        self.size, self.refill_per_s = size, refill_per_s
        self.left, self._filled_s = float(size), now_s

    def take(self, now_s: float) -> bool:
        self.left = min(self.size, self.left + (now_s - self._filled_s) * self.refill_per_s)
        self._filled_s = now_s
        if self.left < 1:
            return False
        self.left -= 1
        return True


class Dialect(ABC):
    """One API. `refusals` has its status, code and message for each fault that is an error."""

    credential: str
    path: str
    region: str = ""
    refusals: Mapping[Fault, tuple[int, str, str]]

    def __init__(self, project: Project, budget: Budget) -> None:
        self.project, self.budget = project, budget

    def answer(self, request: Request) -> Answer | NoAnswer:
        project, operation = self.project, self.name_operation(request)
        project.advance()
        project.requests[operation] += 1
        project.callers[request.caller] += 1

        def strikes(fault: Fault) -> bool:
            return project.faults.strikes(fault, request.caller, operation)

        if strikes(Fault.REFUSING):
            return NoAnswer.RESET
        if strikes(Fault.SILENT):
            return NoAnswer.SILENCE
        changes = self.is_change(operation)
        try:
            if strikes(Fault.FAILING):
                raise self.refuse(Fault.FAILING)
            if not self.is_authentic(request) or strikes(Fault.REVOKED):
                raise self.refuse(Fault.REVOKED)
            if strikes(Fault.THROTTLED) or not self.budget.take(project.now()):
                raise self.refuse(Fault.THROTTLED)
            if changes and strikes(Fault.READ_ONLY):
                raise self.refuse(Fault.READ_ONLY)
            answer = self.carry_out(request, operation)
        except Refusal as refusal:
            answer = self.format_refusal(refusal)
        else:
            if changes and strikes(Fault.LOSE_ANSWER):
                return NoAnswer.RESET
        return replace(answer, headers=self.describe_budget(answer))

    def refuse(self, fault: Fault) -> Refusal:
        return Refusal(*self.refusals[fault])

    def describe_budget(self, answer: Answer) -> Mapping[str, str]:
        """Return the headers about the rate limit."""
        return {}

    @abstractmethod
    def format_id(self, number: int) -> str:
        """Return the API's id of a server."""

    @abstractmethod
    def name_operation(self, request: Request) -> str: ...

    @abstractmethod
    def is_change(self, operation: str) -> bool: ...

    @abstractmethod
    def is_authentic(self, request: Request) -> bool: ...

    @abstractmethod
    def carry_out(self, request: Request, operation: str) -> Answer:
        """Return the answer. Raise Refusal."""

    @abstractmethod
    def format_refusal(self, refusal: Refusal) -> Answer: ...
