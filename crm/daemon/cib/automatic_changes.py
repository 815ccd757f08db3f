"""Makes the changes of the configuration that the cluster needs itself, such as new nodes and its feature set.

A change that fails is only logged. The DC asks for it again if it is still needed in the next view or decision.
"""

import logging
from copy import deepcopy
from typing import Final

from agents.common.ipc import errors
from agents.common.ipc.errors import ApiError
from agents.common.version import VERSION
from crm.cib import nvpairs, xml
from crm.cib.operations import Kind, Operation
from crm.cib.records import rules_in_effect
from crm.cib.settings import Reader
from crm.daemon.base.xml_attribute import attribute
from crm.daemon.cib.replication import Replication

DC_VERSION: Final = f"2.1.5-vigil-{VERSION}"
"""Version that clients see.

They take the first part for Pacemaker's version, and conclude from it what the cluster supports.
"""

_log = logging.getLogger("vigil")


async def add_node(cib: Replication, node_id: str, name: str) -> None:
    """Add a member to the configuration's list of nodes."""
    element = f"<node {attribute('id', node_id)} {attribute('uname', name)}/>"
    try:
        await cib.request(Operation(Kind.CREATE, xml=element, scope="nodes"), automatic=True)
    except ApiError as error:
        if error.code != errors.EXISTS:  # an earlier view may have requested it too
            _log.warning("node %s is not in the configuration yet: %s", name, error)


async def name_software(cib: Replication) -> None:
    """Write to the configuration which software runs the cluster.

    Clients of Pacemaker wait for this entry before they do anything.
    """
    wanted = {"dc-version": DC_VERSION, "cluster-infrastructure": "vigil"}
    settings = Reader.agreed(cib.document)
    if all(settings.option(name).given == value for name, value in wanted.items()):
        return
    holder = nvpairs.FIRST_OPTIONS
    pairs = "".join(f'<nvpair id="{holder}-{name}" name="{name}" value="{value}"/>' for name, value in wanted.items())
    text = f'<crm_config><cluster_property_set id="{holder}">{pairs}</cluster_property_set></crm_config>'
    try:
        await cib.request(Operation(Kind.MODIFY, xml=text, scope="crm_config", allow_create=True), automatic=True)
    except ApiError as error:
        _log.warning("the configuration does not say yet which software runs the cluster: %s", error)


async def record_rules(cib: Replication, now: int) -> None:
    """Tell the members which rules hold at the time of a decision, if that has changed."""
    change = rules_in_effect.correction(cib.document, now)
    if change is None:
        return
    try:
        await cib.request(change, automatic=True)
    except ApiError as error:
        _log.warning("the configuration does not say yet which rules are in effect: %s", error)


async def use_features(cib: Replication, feature_set: str) -> None:
    """Raise the cluster's feature set to one that all members support."""
    try:
        await cib.request(Operation(Kind.BUMP, feature_set=feature_set), automatic=True)
    except ApiError as error:
        _log.warning("the cluster does not work with feature set %s yet: %s", feature_set, error)


async def remove_ended(cib: Replication, path: str) -> None:
    """Remove a maintenance window, or the constraint of a drill or a move, that has ended.

    Programs such as pcs would still read and write the value of a window.
    """
    try:
        await cib.request(Operation(Kind.DELETE, xpath=path), automatic=True)
    except ApiError as error:
        if error.code != errors.NOT_FOUND:  # Somebody has ended or extended it meanwhile.
            _log.warning("a maintenance window, drill or move that has ended is still in the configuration: %s", error)


async def disable(cib: Replication, resource: str) -> None:
    """Set `target-role=Stopped` on a primitive, as `crm resource stop` does."""
    primitives = cib.document.iterfind("configuration/resources//primitive")
    for primitive in [deepcopy(each) for each in primitives if each.get("id") == resource]:
        nvpairs.put(cib.document, primitive, nvpairs.META, "target-role", "Stopped")
        # Only these pairs are sent, so that a client's change at the same time is not undone.
        sets = "".join(
            f"<{nvpairs.META} {attribute('id', holder.get('id', ''))}>{xml.to_text(pair)}</{nvpairs.META}>"
            for pair in nvpairs.pairs(primitive, nvpairs.META, "target-role")
            for holder in pair.iterancestors(nvpairs.META)
        )
        text = f"<primitive {attribute('id', resource)}>{sets}</primitive>"
        try:
            await cib.request(Operation(Kind.MODIFY, xml=text, scope="resources"), automatic=True)
        except ApiError as error:
            _log.warning("%s is not disabled yet: %s", resource, error)
