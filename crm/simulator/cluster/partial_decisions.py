"""Compares each decision about a small change with the decision about the whole CIB."""

from collections.abc import Callable

from lxml import etree

from crm.cib import xml
from crm.daemon.scheduler.incremental import IncrementalScheduler
from crm.policy.schedule import Transition, schedule


class ComparedChanges(IncrementalScheduler):
    """The shortcut of the policy worker. It calls `fail` when it raises an error or changes a decision."""

    def __init__(self, fail: Callable[[str], None]) -> None:
        super().__init__()
        self._fail = fail

    def decide(self, document: bytes, epoch_s: int) -> Transition | None:
        try:
            part = super().decide(document, epoch_s)
            if part is not None:
                self._compare(part, schedule(xml.parse(document, comments=False), epoch_s, masked=False))
        except Exception as error:  # The worker would only log it.
            self._fail(f"the decision about a small change failed: {error!r}")
            raise
        return part

    def _compare(self, part: Transition, whole: Transition) -> None:
        planned, wanted = actions_of(self.graph(part)), actions_of(whole.to_xml())
        differing = sorted(name for name in planned | wanted if planned.get(name) != wanted.get(name))
        recheck_by = self.recheck_by(part)
        if whole.recheck_by is not None and (recheck_by is None or recheck_by > whole.recheck_by):
            differing.append("the time of the recheck")
        if differing:
            self._fail(f"the decision about a small change differs from the whole one: {', '.join(differing)}")


def actions_of(graph: str) -> dict[str, tuple[object, ...]]:
    """Return each action with its attributes and inputs. Its number is left out, because it only has to be unique."""
    return {
        _name(action): (
            synapse.get("priority"),
            sorted(_name(needed) for needed in synapse.iterfind("inputs/trigger/*")),
            sorted((each.tag, sorted(each.items())) for each in action.iterdescendants()),
        )
        for synapse in etree.fromstring(graph).iter("synapse")
        for action in synapse.iterfind("action_set/*")
    }


def _name(action: etree._Element) -> str:
    return f"{action.tag} {action.get('operation_key')} {action.get('on_node')}"
