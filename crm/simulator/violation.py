"""The error that checkers raise."""


class Violation(AssertionError):
    """A rule was broken: something forbidden has happened, or something required has not."""
