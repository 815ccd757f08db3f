"""Removes the values that keepalived ignores, so that the import uses the same defaults.

keepalived reports `advert_int 1s` and continues as if the line was missing. The import does the same, and its note has
the line. The ranges are those that `keepalived -t` 2.2.7 accepts (black-box runs).
"""

import math
import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from crm.workflows.migration.importing.blocks import Block
from crm.workflows.migration.importing.expand import OF_THE_PROCESS
from crm.workflows.migration.importing.result import Note

CHECKS: Final = (
    "HTTP_GET",
    "SSL_GET",
    "TCP_CHECK",
    "SMTP_CHECK",
    "MISC_CHECK",
    "DNS_CHECK",
    "UDP_CHECK",
    "PING_CHECK",
)
SERVERS: Final = ("virtual_server", "real_server", *CHECKS)


@dataclass(frozen=True, slots=True)
class Number:
    """A range of numbers. `digits`: whether the number may have decimal places."""

    least: float
    most: float
    digits: bool = False

    def has(self, text: str) -> bool:
        form = r"[+-]?(\d+(\.\d*)?|\.\d+)" if self.digits else r"[+-]?\d+"
        return re.fullmatch(form, text, re.ASCII) is not None and self.least <= float(text) <= self.most

    def __str__(self) -> str:
        limits = f"from {self.least:g} to {self.most:g}" if self.most < math.inf else f"that is at least {self.least:g}"
        return f"{'a number' if self.digits else 'a whole number'} {limits}"


@dataclass(frozen=True, slots=True)
class Word:
    """A list of words. Upper and lower case are different, unless `any_case` is set."""

    words: tuple[str, ...]
    any_case: bool = False

    def has(self, text: str) -> bool:
        return (text.upper() if self.any_case else text) in self.words

    def __str__(self) -> str:
        return f"one of {', '.join(self.words)}"


@dataclass(frozen=True, slots=True)
class Codes:
    """Status codes of HTTP and ranges of them."""

    def has(self, text: str) -> bool:
        return re.fullmatch(r"[1-9]\d\d(-[1-9]\d\d)?", text, re.ASCII) is not None

    def __str__(self) -> str:
        return "codes such as 200, or ranges such as 200-299"


SECONDS: Final = Number(0.01, 4294, digits=True)
OF_A_SCRIPT: Final = Number(0.001, 4294, digits=True)
"""Seconds, with the fractions that the manual of keepalived 2.4 allows. The import rounds them up."""
COUNT: Final = Number(1, math.inf)
WHOLE: Final = Number(0, 2**32 - 1)
FILE_WEIGHT: Final = Number(1 - 2**31, 2**31 - 1)
WEIGHT: Final = Number(-253, 253)
SCHEDULER: Final = Word(("rr", "wrr", "lc", "wlc", "lblc", "lblcr", "dh", "sh", "sed", "nq", "mh", "fo", "ovf", "twos"))
METHOD: Final = Word(("NAT", "DR", "TUN"))
EXPECTED: Final[dict[str, dict[str, Number | Word | Codes]]] = {
    "global_defs": {
        "vrrp_down_timer_adverts": Number(1, 100),
        "vrrp_startup_delay": Number(0, 3000, digits=True),
        "vrrp_delay_after_boot": Number(0, math.inf, digits=True),
        "vrrp_garp_master_refresh": WHOLE,
        "vrrp_garp_master_refresh_repeat": WHOLE,
    },
    "vrrp_instance": {
        "state": Word(("MASTER", "BACKUP")),
        "virtual_router_id": Number(1, 255),
        "priority": Number(1, 255),
        "advert_int": Number(0.01, 255, digits=True),
        "down_timer_adverts": Number(1, 100),
        "preempt_delay": Number(0, 1000, digits=True),
        "garp_master_refresh": WHOLE,
        "garp_master_refresh_repeat": WHOLE,
    },
    "vrrp_script": {
        "interval": OF_A_SCRIPT,
        "timeout": OF_A_SCRIPT,
        "rise": COUNT,
        "fall": COUNT,
        "weight": WEIGHT,
    },
    "vrrp_track_process": {"quorum": Number(1, 65535), "quorum_max": Number(0, 65535), "weight": WEIGHT},
    "track_file": {"weight": FILE_WEIGHT},
    "vrrp_track_file": {"weight": FILE_WEIGHT},
    "virtual_server": {
        "lvs_sched": SCHEDULER,
        "lb_algo": SCHEDULER,
        "lvs_method": METHOD,
        "lb_kind": METHOD,
        "protocol": Word(("TCP", "UDP", "SCTP"), any_case=True),
        "persistence_timeout": COUNT,
        "quorum": COUNT,
        "hysteresis": Number(0, math.inf),
    },
    "real_server": {"weight": Number(0, 65535)},
    "url": {"status_code": Codes()},
}
OF_SERVERS: Final[dict[str, Number | Word | Codes]] = {
    "delay_loop": SECONDS,
    "connect_timeout": SECONDS,
    "delay_before_retry": SECONDS,
    "retry": COUNT,
    "nb_get_retry": Number(0, math.inf),
    "connect_port": Number(1, 65535),
    "misc_timeout": SECONDS,
}
TRACKS: Final = frozenset(("track_script", "track_interface", "track_process"))


def _is_valid(line: Block, wanted: Number | Word | Codes, block: Block) -> bool:
    """Return whether a line has the expected value. Some keywords of servers may stand alone."""
    return wanted.has(line.words[0]) if line.words else block.name not in ("global_defs", "vrrp_instance")


def without_invalid(block: Block) -> Iterator[Note]:
    """Remove the invalid lines from a block and all blocks inside. Yield a note for each."""
    kept = []
    expected = EXPECTED.get(block.name, {}) | (OF_SERVERS if block.name in SERVERS else {})
    for line in block.inside:
        wanted = expected.get(line.name)
        if wanted is not None and not _is_valid(line, wanted, block):
            if OF_THE_PROCESS.search(line.whole):  # keepalived does not ignore it. The expansion has made a note.
                block.unknown.append(line)
                continue
            where = f"{block.whole}, line {line.place.line}: {line.whole}"
            yield Note(block.place, f"{where}: expected {wanted}; ignored, as by keepalived")
            continue
        if wanted is not None and not isinstance(wanted, Codes) and line.words[1:] not in ((), ("reverse",)):
            first, *others = line.words
            yield Note(line.place, f"{line.whole} of {block.whole}: {first} counts; {' '.join(others)!r} is left out")
        if wanted is OF_A_SCRIPT and line.words and "." in line.words[0]:
            seconds = str(math.ceil(float(line.words[0])))
            yield Note(line.place, f"{line.whole} of {block.whole}: taken as {seconds} s; keepalived 2.2 ignores it")
            line.words = (seconds,)
        if block.name in TRACKS and "weight" in line.words[:-1]:
            at = line.words.index("weight")
            if not WEIGHT.has(line.words[at + 1]):
                yield Note(line.place, f"{line.whole} of {block.name}: expected a weight from -253 to 253; ignored")
                line.words = (*line.words[:at], *line.words[at + 2 :])
        kept.append(line)
        yield from without_invalid(line)
    block.inside = kept
