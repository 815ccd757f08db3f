"""Names what the driver can find wrong."""

from enum import StrEnum


class Check(StrEnum):
    LOSS = "acknowledged writes are lost"
    RIVALS = "two nodes acknowledge"
    COPIES = "the copies differ"
    HEALING = "a person is needed"
    STATUS = "the status is untrue"
    REHEARSAL = "the rehearsal is untrue"
    PLANNED = "planned work fails"
    ALARM = "ordinary work raises an alarm"
    SUCCESS = "a command reports a false success"
    GOOD = "health is good in an outage"
    UNTOLD = "an alert is missing"
    NEEDLESS = "an alert is needless"
    LENGTH = "an alert tells a wrong length"
    DISTURBED = "a service is disturbed without need"


class Wrong(Exception):
    def __init__(self, check: Check, text: str) -> None:
        super().__init__(f"{check}: {text}")
        self.check = check
