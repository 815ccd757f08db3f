"""Find out what a change would cost, for clients that want to know this before they make it (`careful`).

Theory of operation. The change is tried on a copy of the CIB. It is refused where `crm` needs `--force` in a script,
and the answer has the warnings that `crm` prints. Only careful clients cause this work, because the policy engine needs
much time and memory in a large cluster.
"""

from __future__ import annotations

from copy import deepcopy
from typing import TYPE_CHECKING

from crm.api.errors import ApiError, ErrorItem
from crm.verbs.problems import UNSAFE

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable

    from crm.verbs.documents import DocumentTarget
    from crm.verbs.target import Target


def refuse(live: Target, trial: Callable[[DocumentTarget], object], named: Collection[str] = ()) -> list[ErrorItem]:
    """Return warnings about a change. Raise ApiError (unsafe) if it would cost a service or data at once.

    `trial` makes the change on a document. `named`: the resources and nodes that the change is about. They may stop.
    """
    from crm.editing.review import plan
    from crm.verbs import data_loss, losses
    from crm.verbs.documents import DocumentTarget
    from crm.verbs.target import read

    cib = read(live)
    wanted = deepcopy(cib)
    trial(DocumentTarget(wanted, check=False))
    lost = losses.of_edit(cib, wanted)
    costs = [each.text for each in lost if each.now]
    found = plan.of(cib, wanted)
    if found is not None:
        costs += [f"{each} would stop or move." for each in found.others(named)]
        costs.append(data_loss.of(cib, found.steps))
    raise_for(costs)
    return _items((*(each.text for each in lost if not each.now), *(found.warnings if found else ())))


def refuse_fencing(live: Target, node: str) -> list[ErrorItem]:
    """Raise ApiError (unsafe) if the cluster needs this node for its quorum, or for a service."""
    from crm.editing.review import leaving

    raise_for([leaving.cost(live, [node], power=True)])
    return []


def refuse_standby(live: Target, node: str) -> None:
    """Raise ApiError (unsafe) if no other node can run a service of a node, or if its data would be lost."""
    from crm.editing.review import leaving
    from crm.verbs.target import read

    raise_for([leaving.lost_services(read(live), [node], standby=True)])


def raise_for(costs: Collection[str]) -> None:
    """Raise ApiError (unsafe) if there are any costs."""
    found = [each for each in costs if each]
    if found:
        raise ApiError(UNSAFE, f"nothing was changed. {' '.join(found)}", _items(found))


def _items(texts: Iterable[str]) -> list[ErrorItem]:
    return [ErrorItem("warning", UNSAFE, "", each) for each in texts]
