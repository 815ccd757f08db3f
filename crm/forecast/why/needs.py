"""Says what a service needs, what of that is missing, and who needs the service."""

from collections.abc import Iterator

from crm.health.remedy import Step
from crm.policy import needs, service_parts
from crm.policy.model import ClusterState, Resource
from crm.policy.reasons.words import listed


def sentences(state: ClusterState, rsc: Resource) -> Iterator[str]:
    services = needs.by_service(state)
    if not services:
        return
    owners, top = service_parts.owners(state.cib), rsc.outermost

    def whole(name: str) -> str:
        outermost = state.by_id[name].outermost.id
        return owners.get(outermost, outermost)

    missed = needs.lacking(state).get(top.id, [])
    for name in missed:
        yield Step(f"{top.id} needs {name}, which does not work now. See", f"crm why {name}")
    direct = {whole(each.needed): each.restarts for each in services.get(top, ()) if each.service == top.id}
    for name, restarts in direct.items():
        if name not in missed:
            yield Step(f"{top.id} needs {name}: it starts after it{', and restarts with it' if restarts else ''}.")
    for leaf in top.leaves():
        if (end_s := state.tolerated.get(leaf.id)) is not None:
            when = f"in {end_s - state.now} s" if end_s else "after its needs are back"
            yield Step(f"{leaf.id} fails. {top.id} is restarted only if that is still so {when}.")
    if users := [each.id for each, own in services.items() if any(whole(n.needed) == whole(top.id) for n in own)]:
        yield Step(f"{whole(top.id)} is needed by {listed(users)}.")
