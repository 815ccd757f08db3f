"""Resolves the ids in constraints: to a resource, the members of a tag, or the resources made from a template.

Theory of operation. A resource is found by its id. The id of a primitive inside an anonymous clone or a bundle stands
for all of its instances. Pacemaker ignores such a constraint until an instance has a history, so the first start
would break it. If a template and a tag have the same id, the template is used.

Spec: Tags, templates and sets in constraints; Resources in constraints.
"""

from crm.policy.model import ClusterState, Primitive, Resource


class Lookup:
    """Resolves the references of constraints. Create it when the state is complete."""

    def __init__(self, state: ClusterState) -> None:
        self.state = state
        self._found: dict[str, Resource] = {}
        for rsc in state.all_resources:
            self._found.setdefault(rsc.id, rsc)
            if isinstance(rsc, Primitive) and rsc.history_name is not None:
                self._found.setdefault(rsc.history_name, rsc)
        for rsc in state.all_resources:
            if isinstance(rsc, Primitive) and not rsc.unique:
                self._found.setdefault(rsc.config_id, rsc)

    def resource(self, wanted: str) -> Resource | None:
        """Return the resource with an id. If the id belongs to the instances of a clone, return the clone."""
        rsc = self._found.get(wanted)
        return rsc if rsc is None or rsc.id == wanted else rsc.top

    def members(self, wanted: str) -> list[str] | None:
        """Return the ids that a template or tag stands for; None if there is no such template or tag."""
        members = self.state.templates.get(wanted)
        return members if members is not None else self.state.tags.get(wanted)
