"""Translates `virtual_routes` and `virtual_rules` to the words of ip-route(8) and ip-rule(8).

keepalived's words are nearly the same. The translation adds what keepalived 2.2.7 adds unasked: its protocol number,
the scope, and a priority for each rule. So Vigil recognises the entries that keepalived leaves in a change-over.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import count, pairwise
from typing import Final

from crm.workflows.migration.importing.blocks import Block
from crm.workflows.migration.importing.keepalived_conf import Conf
from crm.workflows.migration.importing.result import is_address

PROTOCOL: Final = "18"
"""RTPROT_KEEPALIVED of rtnetlink.h."""
FIRST_PRIORITY: Final = 16384
"""Rules without a priority count down from this, in each family."""
VERBS: Final = ("add", "append", "prepend")
SYNONYMS: Final = {"gw": "via", "ip_proto": "ipproto", "default6": "::/0"}
WORD: Final = re.compile(r"[\w.:/@,+-]+", re.ASCII)


def route_lines(instance: Block) -> list[Block]:
    return [line for each in instance.all("virtual_routes") for line in each.inside]


def routes(conf: Conf, instances: Sequence[Block]) -> str:
    """Return the parameter `routes` for these instances of one node."""
    return "; ".join(_route(line) for each in instances for line in route_lines(each) if _is_usable(conf, line))


def rules(conf: Conf, node: str, instances: Sequence[Block]) -> str:
    """Return the parameter `rules`. The priorities depend on all rules of the file."""
    found, priorities = [], (count(FIRST_PRIORITY, -1), count(FIRST_PRIORITY, -1))
    for owner, line in _rule_lines(conf.root(node)):
        words = ["priority" if each in ("preference", "order") else each for each in _words(line)]
        if "priority" not in words:
            words += ["priority", str(next(priorities[_is_ipv6(line)]))]
        if "no_track" not in line.words:
            words += ["protocol", PROTOCOL]
        if any(owner is each for each in instances) and _is_usable(conf, line):
            found.append("inet6 " * _is_ipv6(line) + " ".join(words))
    return "; ".join(found)


def _rule_lines(root: Block) -> Iterator[tuple[Block, Block]]:
    for block in root.inside:
        if block.name == "static_rules":
            yield from ((block, line) for line in block.inside)
        elif block.name == "vrrp_instance":
            yield from ((block, line) for each in block.all("virtual_rules") for line in each.inside)


def _route(line: Block) -> str:
    given = [("::/0" if _is_ipv6(line) else "0.0.0.0/0") if each == "default" else each for each in _words(line)]
    words = [each for each in given if each not in VERBS]
    # `ip` takes all words after the first next hop for those of next hops.
    end = words.index("nexthop") if "nexthop" in words else len(words)
    words, hops = words[:end], words[end:]
    if "or" in words:
        gateways = [at for at, each in enumerate(words[:-1]) if each in ("via", "or")]
        hops += [word for at in gateways for word in ("nexthop", "via", words[at + 1])]
        words = [each for at, each in enumerate(words) if at not in gateways and at - 1 not in gateways]
    if not {"proto", "protocol"}.intersection(words):
        words += ["proto", PROTOCOL]
    if "dev" in words and not (hops or _is_ipv6(line) or {"via", "scope", "local"}.intersection(words)):
        words += ["scope", "global"]
    return " ".join([*[each for each in given if each in VERBS][-1:], *words, *hops])


def _words(line: Block) -> list[str]:
    """Return the words without those that only keepalived has. After `via`, a family is that of the gateway.

    keepalived replaces the protocol of what it tracks with its own.
    """
    dropped = {"track_group"} if "no_track" in line.words else {"track_group", "protocol"}
    return [
        SYNONYMS.get(word, word)
        for before, word in pairwise(("", line.name, *line.words))
        if word != "no_track"
        and dropped.isdisjoint((before, word))
        and (word not in ("inet", "inet6") or before == "via")
    ]


def _is_ipv6(line: Block) -> bool:
    words = (line.name, *line.words)
    return any(each in ("inet6", "default6") or (":" in each and is_address(each.partition("/")[0])) for each in words)


def _is_usable(conf: Conf, line: Block) -> bool:
    wrong = [each for each in (line.name, *line.words) if not WORD.fullmatch(each)]
    if wrong:
        conf.note(line.place, f"{line.whole}: {wrong[0]!r} is no word of a route or rule, left out", unread=True)
    return not wrong
