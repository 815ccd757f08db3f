"""A random generator for each aspect of a run, so that more draws for one aspect do not change the others.

So a new kind of fault, or one more question to an agent, leaves the configuration and the quorum rules of a seed
unchanged.
"""

import random


class Dice:
    """All random generators of a seed."""

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self._known: dict[str, random.Random] = {}

    def of(self, aspect: str) -> random.Random:
        """Return the random generator for this aspect. It is the same one at each call."""
        if aspect not in self._known:
            self._known[aspect] = random.Random(f"{self.seed}:{aspect}")
        return self._known[aspect]
