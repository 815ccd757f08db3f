"""The moments at which a fault is most likely to reveal a mistake."""

from enum import StrEnum


class Moment(StrEnum):
    """A moment at which a fault is likely to find a mistake."""

    ORDERED = "the DC has sent orders"
    BEGUN = "an agent that changes something begins"
    EFFECT = "it has had its effect, and has not told yet"
    ENDED = "it has ended"
    SHOOTS = "a fence agent begins"
    SHOT = "the power is cut, and the agent has not told yet"
    CONFIRMED = "a fence agent has told that the power is cut"
    TOLD = "a client was told that its change is made"
