"""Find replicated data whose clone or constraints do not fit: DRBD, and databases.

Theory of operation. Each instance of a replicated service has its own copy of the data. The copy of the promoted
instance is the right one. Data is lost or cannot be written in three cases: no instance is promoted, the agents get no
notifications about promotion, or the resource that uses the data runs on another node.
"""

from collections.abc import Iterator
from typing import Final

from lxml import etree

from agents.common import known_agents
from agents.common.known_agents import Kind
from crm.admin.commands.risks import RiskCode
from crm.cib import claims
from crm.cib.settings import Reader
from crm.forecast.review.advice import Advice
from crm.forecast.review.dependencies import GROUP, PLACE, Dependencies
from crm.forecast.review.values import values
from crm.policy.reasons.orderings import ordered_pairs
from crm.policy.values import truthy

_PROMOTED: Final = frozenset(("promoted", "master"))


def replicated(cib: etree._Element) -> Iterator[Advice]:
    """Yield advice about the risks of replicated data."""
    settings = Reader(cib)
    for primitive in cib.iterfind("configuration/resources//primitive"):
        name, row = str(primitive.get("id")), claims.row_of(settings, primitive)
        clone = next(primitive.iterancestors("clone", "master"), None)
        meta = {} if clone is None else values(cib, clone, "meta_attributes")
        promotable = clone is not None and (clone.tag == "master" or truthy(meta.get("promotable")))
        if clone is not None and not promotable and meta.get("clone-max") != "1" and _is_database(cib, primitive):
            yield Advice(
                "database-everywhere",
                f"primitive {name}",
                f"clone {clone.get('id')} runs {name} on several nodes at once, and nothing replicates its data: "
                f"each node has its own, "
                "or all destroy a shared one; use it without a clone, or with promotable=true and replication",
                endangers=(claims.first(settings, primitive, Kind.DATA_FOLDER),),
            )
        elif row.needs_promotion and not promotable and not primitive.xpath("parent::bundle"):
            yield _without_promotion(primitive, clone, row)
        elif clone is not None and promotable and row.needs_notifications and not truthy(meta.get("notify")):
            yield Advice(
                "not-notified",
                f"clone {clone.get('id')}",
                f"{name} learns from notifications which instance is promoted, and gets none: "
                f"standbys follow the wrong one; expected notify=true in the clone",
                f"crm resource meta {clone.get('id')} set notify true",
                # The agent is the thing, so that a new name of the resource is no new risk.
                endangers=(row.type,) if _has_standbys(settings, primitive) else (),
                risk=RiskCode.REPLICA_BEHIND,
            )
        if clone is not None and promotable and row is known_agents.PGSQL:
            yield from _address_goes_first(cib, primitive, str(clone.get("id")))
    yield from _not_with_promoted(cib)


def _has_standbys(settings: Reader, database: etree._Element) -> bool:
    return settings.meta(database, "clone-max").given != "1"


def _address_goes_first(cib: etree._Element, database: etree._Element, clone: str) -> Iterator[Advice]:
    """Yield advice if the address through which PostgreSQL's standbys replicate can be removed before the demotion."""
    settings = Reader(cib)
    wanted = claims.spell_address(values(cib, database, "instance_attributes").get("master_ip", ""))
    for address in cib.iterfind("configuration/resources//primitive") if wanted else ():
        if claims.first(settings, address, Kind.ADDRESS) != wanted:
            continue
        names = [str(each.get("id")) for each in (address, *address.iterancestors("group"))]
        constraints = cib.iterfind("configuration/constraints/rsc_order")
        orders = {pair: each.get("id", "") for each in constraints for pair in ordered_pairs(each, {clone, *names})}
        demotion, top = (clone, "demote"), names[-1]
        wrong = [orders[pair] for name in names if (pair := ((name, "stop"), demotion)) in orders]
        right = any((demotion, (name, "stop")) in orders for name in names)
        repairs = [f"set symmetrical=false in {each}" for each in wrong]
        if not right:
            repairs.append(f"add: order {top}-stays Optional: {clone}:demote {top}:stop symmetrical=false")
        if repairs:
            # An address that is not bound to the primary yet does not stop at a switch.
            bound = _with_promoted(cib, {clone}) & _followed(Dependencies(cib), names[0])
            is_lossy = settings.parameter(database, "rep_mode").word != "sync" and _has_standbys(settings, database)
            yield Advice(
                "address-before-demotion",
                f"primitive {names[0]}",
                f"the standbys of {clone} replicate through {names[0]} (master_ip), which can stop before the primary "
                f"is demoted: they miss its last changes, and a planned switch waits for wal_sender_timeout (60 s); "
                f"{', and '.join(repairs)}",
                endangers=(wanted,) if is_lossy and (wrong or bound) else (),
                risk=RiskCode.REPLICA_BEHIND,
            )


def _without_promotion(primitive: etree._Element, clone: etree._Element | None, row: known_agents.Row) -> Advice:
    name = str(primitive.get("id"))
    is_drbd = row.replication is known_agents.Replication.DRBD
    code = "drbd-not-promotable" if is_drbd else "not-promotable"
    text = f"{name} is never promoted, so {'nobody can write to its device' if is_drbd else 'no copy serves'}"
    if clone is not None:
        return Advice(
            code,
            f"clone {clone.get('id')}",
            text,
            f"crm resource meta {clone.get('id')} set promotable true",
        )
    better = (
        f"clone {name}-clone {name} meta promotable=true{' notify=true' if is_drbd or row.needs_notifications else ''}"
    )
    return Advice(code, f"primitive {name}", f"{text}; add: {better}")


def _is_database(cib: etree._Element, primitive: etree._Element) -> bool:
    """Return whether a resource is a database that needs a promoted instance for replication. Galera needs none."""
    given = values(cib, primitive, "instance_attributes")
    folder = claims.first(Reader(cib), primitive, Kind.DATA_FOLDER)
    return bool(folder) and "wsrep" not in given.get("additional_parameters", "")


def _not_with_promoted(cib: etree._Element) -> Iterator[Advice]:
    """Warn about file systems on DRBD that may be mounted where DRBD is not promoted."""
    settings = Reader(cib)
    clones = {
        str(clone.get("id")): str(primitive.get("id"))
        for primitive in cib.iterfind("configuration/resources//primitive")
        if claims.row_of(settings, primitive).replication is known_agents.Replication.DRBD
        for clone in primitive.iterancestors("clone", "master")
    }
    mounts = [
        str(each.get("id"))
        for each in cib.iterfind("configuration/resources//primitive")
        if claims.row_of(settings, each).claim(Kind.MOUNT_POINT)
        and claims.first(settings, each, Kind.DEVICE).startswith("/dev/drbd")
        and next(each.iterancestors("clone"), None) is None
    ]
    if not clones or not mounts:
        return
    found = Dependencies(cib)
    bound = _with_promoted(cib, set(clones))
    for name in mounts:
        if not bound & _followed(found, name):
            clone = next(iter(clones))
            yield Advice(
                "not-with-promoted",
                f"primitive {name}",
                f"{name} is on DRBD, and nothing binds it to the node where that is promoted: "
                f"elsewhere it cannot be mounted; add: "
                f"colocation {name}-with-{clone} inf: {name} {clone}:Promoted",
            )


def _with_promoted(cib: etree._Element, clones: set[str]) -> set[str]:
    """Return the resources that a colocation binds to the promoted instance of one of these clones."""
    found = set()
    for each in cib.iterfind("configuration/constraints/rsc_colocation"):
        if each.get("with-rsc") in clones and (each.get("with-rsc-role") or "").lower() in _PROMOTED:
            found.add(str(each.get("rsc")))
        sets = each.findall("resource_set")
        members = [{str(ref.get("id")) for ref in one.iter("resource_ref")} for one in sets]
        promoted = [(one.get("role") or "").lower() in _PROMOTED for one in sets]
        if any(is_promoted and names & clones for is_promoted, names in zip(promoted, members, strict=True)):
            found |= set().union(*members) - clones
    return found


def _followed(found: Dependencies, name: str) -> set[str]:
    """Return a resource, the resources that must run on the same node, and the groups that contain them."""
    reached, todo = set[str](), [name]
    while todo:
        each = todo.pop()
        if each in reached:
            continue
        reached.add(each)
        todo += found.holders(each)
        todo += [member for member in found.members(each) if found.resources[each].tag == "group"]
        todo += [
            need.first for need in found.needs if need.second == each and need.kind in (GROUP, PLACE) and need.firm
        ]
    return reached
