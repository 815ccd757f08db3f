"""List, restore and discard the files that mirrored folders keep, on all nodes (`agents.storage.mirror.kept_files`)."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from crm.admin.verbs.problems import VerbError
from crm.admin.verbs.replicas.replication import size_text
from crm.admin.verbs.times import moment
from crm.api.node_names import spelled
from crm.policy.model import ClusterState
from crm.policy.replicas import copies, folders, records
from crm.policy.replicas.keepers import record_of
lazy from crm.admin.verbs.target import Target

PLACES: Final = ("aside", "bin")
SAME_DELETION_S: Final = 600
"""Mass deletions that two nodes have ended within this time are the same one."""


@dataclass(frozen=True, slots=True)
class Mirror:
    """`ids`: that of the primitive; for a mirror that was removed, those that it may have had."""

    service: str
    ids: tuple[str, ...]
    nodes: tuple[str, ...]
    online: tuple[str, ...]
    primary: str = ""
    last_primary: str = ""
    exists: bool = True


@dataclass(frozen=True, slots=True)
class Selection:
    """What a person means. `place`: one of PLACES, or "" for both. `mass`: only the last mass deletion."""

    paths: tuple[str, ...] = ()
    place: str = ""
    since_s: int = 0
    mass: bool = False
    node: str = ""

    @property
    def is_everything(self) -> bool:
        return not (self.paths or self.place or self.since_s or self.mass)

    def parameters(self) -> dict[str, Any]:
        return {"paths": "\n".join(self.paths), "place": self.place, "since": self.since_s, "mass": self.mass}


@dataclass(frozen=True, slots=True)
class Kept:
    """The answers of the nodes. `unasked`: why each of the others has given none."""

    resource: str
    answers: Mapping[str, Mapping[str, Any]]
    unasked: Mapping[str, str] = frozendict()

    def count(self, node: str = "", place: str = "") -> int:
        """Return the number of files and empty folders."""
        totals = (
            self.answers[each][at] for each in ([node] if node else self.answers) for at in PLACES if place in ("", at)
        )
        return sum(each["files"] + each["folders"] for each in totals)

    @property
    def holders(self) -> list[str]:
        return [node for node in self.answers if self.count(node)]

    @property
    def rows(self) -> list[dict[str, Any]]:
        """The listed items of all nodes: first those that are set aside, and the newest first."""
        found = ({"node": node, **row} for node, answer in self.answers.items() for row in answer["rows"])
        return sorted(found, key=lambda row: (row["place"] != "aside", -row["kept"]))

    @property
    def mass_deletions(self) -> list[dict[str, Any]]:
        found = ({"node": node, **each} for node, answer in self.answers.items() for each in answer["mass_deletions"])
        return sorted(found, key=lambda each: -each["until_s"])


def mirror(state: ClusterState, name: str) -> Mirror:
    """Return the mirror that a service, its clone or its primitive names. Files outlast a mirror that was removed."""
    members = [node for node in state.nodes if not node.is_remote]
    nodes, online = tuple(n.name for n in members), tuple(n.name for n in members if n.online and not n.unclean)
    for data in (each for each in copies.read(state) if each.agent == records.FOLDERS):
        service = folders.service_of(state.cib, data.clone.id) or data.parameters.get("service", data.name)
        parts = (leaf.id for top in state.resources if top.id == service for leaf in top.leaves())
        if name in (service, data.name, data.clone.id, *parts):
            primary = next((node.name for node in data.primaries if node.name in online), "")
            record = record_of(state, data.name)
            return Mirror(service, (data.name,), nodes, online, primary, record.primary if record else "")
    return Mirror(name, (f"{name}-files", name), nodes, online, exists=False)


def read(target: Target, found: Mirror, wanted: Selection, limit: int | None = 0) -> Kept:
    """Ask the nodes. `limit`: the most rows from each one; None for all. Raise ApiError."""
    nodes = (spelled(wanted.node, found.nodes),) if wanted.node else found.nodes
    if nodes[0] not in found.nodes:
        raise VerbError(errors.NOT_FOUND, f"no node {wanted.node}; expected one of {', '.join(found.nodes)}")
    for resource in found.ids:
        answers, unasked = {}, {node: f"{node} is offline" for node in nodes if node not in found.online}
        for node in (each for each in nodes if each in found.online):
            try:
                answers[node] = _pages(target, resource, node, wanted, limit)
            except ApiError as error:
                if error.code == errors.PERMISSION_DENIED:
                    why = "Kept files are the application's data, so even their list needs that right"
                    raise ApiError(error.code, f"{error.message}. {why}") from None
                if error.code not in (errors.UNAVAILABLE, errors.TIMEOUT, errors.FAILED):
                    raise
                unasked[node] = error.message
        if found.exists or any(each["known"] for each in answers.values()):
            return Kept(resource, answers, unasked)
    raise VerbError(errors.NOT_FOUND, f"{found.service} has no mirrored folders; expected a service with --folder")


def restore(
    target: Target, found: Mirror, wanted: Selection, kept: Kept, *, overwrite: bool = False, to: str = ""
) -> dict[str, Any]:
    """Put files back on the primary, or copy them into the new folder `to`. Return the counts, and the node."""
    if not (found.primary or to):
        why = f"start it, or see:  crm why {found.service}" if found.exists else "it is no longer mirrored"
        raise VerbError(errors.FAILED, f"{found.service} has no primary; {why}. --to FOLDER works without one")
    if wanted.mass:
        _need_one_deletion(kept)
    # The last primary may still listen on the port that the others need for giving their files.
    node = found.primary or (found.last_primary if found.last_primary in found.online else kept.holders[0])
    order = {**wanted.parameters(), "holders": " ".join(kept.holders), "overwrite": overwrite, "to": to}
    return {"node": node, **target.call("files.restore", resource=kept.resource, node=node, **order)}


def outcome(done: Mapping[str, Any], to: str = "") -> Iterator[str]:
    """Yield lines about the result of `restore`."""
    same = f"; {done['same']} there already" if done["same"] else ""
    yield f"{done['restored']} restored {f'into {to} ' if to else ''}on {done['node']}{same}"
    if done["guessed_rights"]:
        yield "Version 0.3.0 has not kept the rights of folders. The new ones belong to the owners of their files."
    yield from (f"  {each['path']}: {each['why']}" for each in done["left_out"])


def not_restored(done: Mapping[str, int]) -> int:
    return done["exists"] + done["outside"] + done["failed"]


def discard(target: Target, wanted: Selection, kept: Kept) -> dict[str, dict[str, int]]:
    """Delete for good what was listed. Return the totals by node."""
    order = {"resource": kept.resource, **wanted.parameters()}
    return {
        node: target.call("files.discard", node=node, listed=kept.answers[node]["listed"], **order)
        for node in kept.holders
    }


def amount(total: Mapping[str, int]) -> str:
    """Return a text such as `3 files (1.2 MB) and 1 empty folder`."""
    files, empty = total["files"], total["folders"]
    parts = [f"{files} file{'s' * (files != 1)} ({size_text(total['bytes'])})"] if files else []
    parts += [f"{empty} empty folder{'s' * (empty != 1)}"] if empty else []
    return " and ".join(parts) or "nothing"


def _pages(target: Target, resource: str, node: str, wanted: Selection, limit: int | None) -> dict[str, Any]:
    def page(offset: int) -> dict[str, Any]:
        left = 1 << 30 if limit is None else limit - offset
        order = {"resource": resource, "node": node, "offset": offset, "limit": left, **wanted.parameters()}
        return dict(target.call("files.list", **order))

    answer = page(0)
    count = Kept(resource, {node: answer}).count()
    while len(rows := answer["rows"]) < (count if limit is None else min(count, limit)):
        if not (more := page(len(rows))["rows"]):
            break
        rows += more
    return answer


def _need_one_deletion(kept: Kept) -> None:
    """Raise VerbError if the nodes mean different deletions, or if one has applied it late, to its old files."""
    answers = kept.answers.items()
    ends = {node: each["mass_deletions"][0]["until_s"] for node, each in answers if each["mass_deletions"]}
    if any(max(ends.values()) - ends[node] > SAME_DELETION_S for node in kept.holders if node in ends):
        seen = "; ".join(f"{node} on {moment(int(end_s))}" for node, end_s in ends.items())
        advice = "A node that was off sees a deletion late, and has older files. Expected --node NODE"
        raise VerbError(
            errors.FAILED, f"the nodes have seen their last mass deletions at different times: {seen}. {advice}"
        )
