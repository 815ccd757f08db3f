"""The cluster of seeded histories with real keepers: its daemon is a table of attributes and one record."""

import random
import sys
from collections import Counter
from xml.etree import ElementTree

from agents.common.formats import replication_lag
from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError

NAMES = ("n1", "n2", "n3")


class Broken(AssertionError):
    """A promise is broken. The first argument names it."""


class Killed(BaseException):
    """The keeper's process has ended. No handler of the keeper catches this."""


def stamped(view):
    """Return an answer to `keeper.view` with its stamp. As in the daemon, that leaves the measurements out."""
    decisive = [
        (node, name, value)
        for node, own in view["values"].items()
        for name, value in own.items()
        if not name.startswith(replication_lag.PREFIX)
    ]
    return view | {"stamp": repr((view["membership"], decisive, view["version"]))}


class Cluster:
    """A subclass fills `nodes`. Each has `name`, `attributes`, `is_on` and `is_member`."""

    def __init__(self, seed, home, resource):
        self.random, self.home, self.now_s = random.Random(seed), home, 1_800_000_000.0
        self.resource, self.nodes = resource, {}
        self.stored, self.version, self.view = "", 0, 0
        self.cuts, self.story, self.counts = {}, [], Counter()

    def tell(self, text):
        self.story.append(f"{self.now_s % 1000:6.2f} {text}")
        self.require("internal error" not in text, "invariant", text)

    def require(self, holds, promise, detail):
        if not holds:
            raise Broken(promise, str(detail))

    def is_cut(self, one, other):
        return self.cuts.get(frozenset((one, other)), 0) > self.now_s

    members = property(lambda self: [each for each in self.nodes.values() if each.is_member])
    is_agreed = property(lambda self: all(each.is_on for each in self.members))
    is_quorate = property(lambda self: len(self.members) >= 2)

    def answer(self, method, given):
        if method == "membership":
            nodes = [{"name": name, "id": name[1:]} for name in self.nodes]
            group = [each.name for each in self.members]
            return {"nodes": nodes, "group": group, "quorate": self.is_quorate, "view": self.view}
        if method == "keeper.view":
            values = {each.name: dict(each.attributes) for each in self.members}
            view = {"membership": self.answer("membership", {}), "values": values, **self.answer("cib.query", {})}
            return stamped(view)
        if method == "cib.query":
            name = self.resource
            pair = f'<set id="{name}_replication"><nvpair name="{name}-copies" value="{self.stored}"/></set>'
            return {"xml": f"<crm_config>{pair}</crm_config>", "version": f"0.{self.version}.0"}
        if method == "maintenance.holds":
            return {"holds": False}
        if not self.is_agreed:  # No message is delivered between a death and the next membership.
            raise ApiError(errors.TIMEOUT, "a member is silent")
        if method == "attribute.update":
            self.nodes[given["node"]].attributes[given["name"]] = given["value"] or ""
            return {}
        if given["if_version"] != f"0.{self.version}.0":
            raise ApiError(errors.FAILED, "the configuration has changed")
        self.stored, self.version = ElementTree.fromstring(given["xml"])[0].get("value"), self.version + 1
        return {"items": []}


def main(live):
    """Print the story of one seed, or the broken promises of a range of seeds."""
    first, *end = map(int, sys.argv[1:])
    if not end:
        sys.stdout.write("\n".join((*live(first).story, "")))
    for seed in range(first, *end) if end else ():
        try:
            live(seed)
        except Broken as error:
            sys.stdout.write(f"seed {seed}: {error}\n")


def broken_promise(live, seed):
    """Return the name of the promise that a history breaks; None if it keeps all."""
    try:
        live(seed)
    except Broken as error:
        return error.args[0]
    return None
