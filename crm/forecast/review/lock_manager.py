"""Find resources that need DLM. DLM takes its members from corosync, and cannot use Vigil's own messaging."""

from collections.abc import Collection, Iterator
from typing import Final

from lxml import etree

from agents.common import known_agents
from agents.common.known_agents import Kind
from crm.cib import claims, xml
from crm.cib.report import ReportItem, Severity
from crm.cib.settings import Reader
lazy from crm.admin.verbs.fence.fencing import on_corosync

SHARED_FILESYSTEMS: Final = frozenset(("gfs", "gfs2", "ocfs2"))
SHARED_VOLUMES: Final = frozenset(("lvmlockd", "clvmd"))


def users(root: etree._Element) -> Iterator[tuple[etree._Element, str]]:
    """Yield each primitive that needs corosync, with a sentence that says why."""
    settings = Reader(root)
    for primitive in root.iterfind("configuration/resources//primitive"):
        name, kind = primitive.get("id"), settings.definition(primitive).get("type", "")
        row = claims.row_of(settings, primitive)
        given = settings.parameters(primitive) if row.claims else {}
        values = {key: value.lower() for key, value in given.items()}
        needs = "it needs DLM, and DLM needs corosync"
        if row.needs_corosync or known_agents.of_unit(kind).needs_corosync:
            yield primitive, f"{name} ({kind}) needs corosync itself"
        elif row.claim(Kind.MOUNT_POINT) and values.get("fstype") in SHARED_FILESYSTEMS:
            yield primitive, f"{name} is a {values['fstype']} file system: {needs}"
        elif row.claim(Kind.VOLUME_GROUP) and values.get("vg_access_mode") in SHARED_VOLUMES:
            yield primitive, f"{name} is a shared volume group ({values['vg_access_mode']}): {needs}"


def without_corosync(root: etree._Element, only: Collection[str] | None = None) -> Iterator[ReportItem]:
    """Yield a warning for each user of DLM if this node has Vigil's own messaging. `only`: check only these ids."""
    found = [primitive for primitive, _ in users(root) if only is None or primitive.get("id") in only]
    if not found:
        return
    message = (
        "DLM needs corosync, and this cluster uses Vigil's own messaging; "
        'set up corosync, and set messaging = "corosync" in vigil.toml'
    )
    if on_corosync() is False:
        yield from (ReportItem(Severity.WARNING, "needs-corosync", xml.describe(each), message) for each in found)
