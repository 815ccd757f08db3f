"""The configurations that Vigil ships: what the wizards, the recipes of the manual and `crm protect` write.

No constraint is copied here. Each entry of `SITES` lets the product write into a configuration, or reads the manual,
and returns the resource that clients use. `TIES` has the ways in which one such resource can depend on another one.
"""

import re
import shlex
from copy import deepcopy
from functools import cache, partial
from pathlib import Path

from lxml import etree

from agents.services.guests.facts import CONTAINER, MACHINE
from crm.admin.editing.configuration import Configuration, Mode
from crm.admin.editing.grammar.statements import parse
from crm.admin.verbs.lifecycle import resource_in
from crm.cib.settings import Reader
from crm.workflows.protect import needs, resources, wizards
from crm.workflows.protect.folders import resources as folders
from crm.workflows.protect.guests import resources as guests
from crm.workflows.protect.request import NeedsRequest
from crm.workflows.wizards import plans, recipes

MANUAL = Path(__file__).resolve().parents[2] / "docs"
NODES = ("n1", "n2")
FOLLOWS = "follows"
"""Marks a clone whose primary has to be beside another service, and so has no switchover of its own."""
_IN_PAGE = re.compile(
    r"^```(?:crm|statements)\n(?P<block>.*?)^```|load update - <<'?END'?\n(?P<input>.*?)^ *END$"
    r"|^ *crm configure (?P<line>(?:primitive|clone) [^\n]*)|^ *crm script run (?P<wizard>[^\n]*)",
    re.DOTALL | re.MULTILINE,
)


def empty():
    nodes = "".join(f'<node id="{name[1:]}" uname="{name}"/>' for name in NODES)
    online = 'in_ccm="true" crmd="online" join="member" expected="member"'
    states = nodes.replace("<node ", f"<node_state {online} ")
    cib = etree.fromstring(
        '<cib crm_feature_set="3.19.0" validate-with="pacemaker-3.9" epoch="1" num_updates="0" admin_epoch="0" '
        f'have-quorum="1" dc-uuid="1"><configuration><crm_config/><nodes>{nodes}</nodes><resources/><constraints/>'
        f"</configuration><status>{states}</status></cib>"
    )
    return Configuration(cib, cib)


def load(site, text):
    site.apply(parse(text), Mode.UPDATE)


def last(site):
    return site.root.find("configuration/resources")[-1].get("id")


def wizard(line, site):
    """Run a wizard. A required parameter that the line leaves out gets its example."""
    name, *words = shlex.split(line, comments=True)
    recipe = recipes.named(name)
    examples = {each.name: each.example.strip('"') or name for each in recipe.parameters if each.required}
    values = {**examples, **({"node": "n1"} if "node" in examples else {}), **dict(w.split("=", 1) for w in words)}
    if recipe.is_database:
        load(site, plans.of_database(recipe, values, {"primary": NODES[0]}, NODES))
        return f"{recipe.complete(values)['id']}-ip"
    if "resource" in examples:
        values["resource"] = protect(site)
    load(site, plans.of_statements(site.root, wizards.add_statements(recipe, values, site.root), values).text)
    return values.get("resource") if "resource" in examples else last(site)


def page(name, site, part=slice(None)):
    """Type a page of the manual. `part` selects among its statements, if the page shows alternatives."""
    text = (MANUAL / f"{name}.md").read_text(encoding="utf-8").replace("\\\n", "").replace("$(crm_node -n)", "n1")
    for found in list(_IN_PAGE.finditer(text))[part]:
        if found["wizard"]:
            wizard(found["wizard"], site)
        else:
            load(site, "\n".join(line.strip() for line in found[found.lastgroup].splitlines()))
    return last(site)


def pages_with_statements():
    return {f"recipes/{each.stem}" for each in MANUAL.glob("recipes/*.md") if _IN_PAGE.search(each.read_text("utf-8"))}


def protect(site):
    design = resources.Design("shop", {"shop.service": (90, 90)}, "192.0.2.200", ("http://localhost/",))
    return resources.write(site, design).name


def container(site):
    return guests.write(site, guests.Design(CONTAINER, "wiki", {"name": "wiki"}, ip="192.0.2.201")).service.name


def machine(site, *, live=False):
    stores = tuple(guests.stores(site.root, ["/srv/data/mail.img", "/srv/more/mail.img"]).values())
    return guests.write(site, guests.Design(MACHINE, "mail", {"name": "mail"}, live, stores=stores)).service.name


def with_folders(write, name, site, *, at_once=False):
    """`at_once`: one command names service and folders. It writes the mirror first."""
    mirror = folders.proposed(site.root, name)
    if not at_once:
        write(site)
    folders.write(site, mirror, ())
    write(site)
    folders.tie(site, mirror)
    return name


def database_of_0_3_0(site):
    address = wizard("postgresql", site)
    site.root.find(".//rsc_order[@id='db-demoted-first']").set("kind", "Mandatory")
    return address


def steps(*writers):
    """Return a writer that calls several ones. A text is the line of a wizard."""
    return lambda site: [wizard(each, site) if isinstance(each, str) else each(site) for each in writers][-1]


_ROUTED = "routed-ip routers=192.0.2.1 local_as=65001"
_DRBD = "drbd directory=/srv/data"
SITES = {
    **{name: steps(name) for name in recipes.every()},
    **{name: partial(page, name) for name in sorted(pages_with_statements())},
    "recipes/nfs": partial(page, "recipes/nfs", part=slice(2)),
    "recipes/nfs on lvm": partial(page, "recipes/nfs", part=slice(2, None)),
    "recipes/postgresql": partial(page, "recipes/postgresql", part=slice(-1, None)),
    "recipes/routed-address": steps("nginx", partial(page, "recipes/routed-address")),
    "routed-ip": steps(_ROUTED),
    "routed-ip everywhere": steps(f"{_ROUTED} mode=all"),
    "routed-ip of a database": steps("postgresql", f"{_ROUTED} resource=db"),
    "virtual-ip of a database": steps("mariadb", "virtual-ip resource=db-copies"),
    "drbd with a mount": steps(_DRBD),
    "postgresql with readers": steps("postgresql read_ip=192.0.2.103"),
    "postgresql of 0.3.0": database_of_0_3_0,
    "protect": protect,
    "protect --folder": partial(with_folders, protect, "shop", at_once=True),
    "protect, then --folder": partial(with_folders, protect, "shop"),
    "protect --container": container,
    "protect --container, then --folder": partial(with_folders, container, "wiki"),
    "protect --vm": machine,
    "protect --vm on drbd": steps(_DRBD, machine),
    "protect --vm on a shared disk": steps("filesystem", machine),
    "protect --vm on two storages": steps("filesystem", "drbd directory=/srv/more", machine),
    "protect --vm on gfs2": steps(partial(page, "recipes/gfs2"), partial(machine, live=True)),
}


def ordered(site, first, then):
    task = "promote" if Reader(site.root).is_promotable(resource_in(site.root, first)) else "start"
    load(site, f"order tie Mandatory: {first}:{task} {then}:start")


def needing(options, site, first, then):
    needs.write(site, then, NeedsRequest(**dict.fromkeys(options.split(), (first,))))


TIES = {
    "unrelated": lambda *_: None,
    "order": ordered,
    "--needs": partial(needing, "needs"),
    "--restart-with": partial(needing, "restart_with"),
    "--beside": partial(needing, "beside"),
    "--beside --restart-with": partial(needing, "beside restart_with"),
}


def ties_for(first, then):
    """Return the ties that two sites can have. Nothing depends on a fence device, and a clone has no needs."""
    if "ipmi" in (first, then):
        return ["unrelated"]
    is_single = then.startswith("protect") or len(_written(then)[0].xpath("//clone | //bundle")) == 0
    return list(TIES) if is_single else ["unrelated", "order"]


@cache
def _written(name):
    site = empty()
    service = SITES[name](site)
    return site.root, service


def _add(cib, name, follows):
    """Add the resources and constraints of a site, and return its service. Ids that are in use get a prefix."""
    other, service = deepcopy(_written(name))
    for clone in other.iter("clone") if follows else ():
        clone.set("description", FOLLOWS)
    taken = set(cib.xpath("configuration/resources//@id | configuration/constraints//@id"))
    new = {each: f"other-{each}" for each in other.xpath("//@id") if each in taken}
    for section in ("configuration/resources", "configuration/constraints"):
        for element in other.find(section).iter():
            for key in {"id", "rsc", "with-rsc", "first", "then", "value"}.intersection(element.keys()):
                element.set(key, new.get(element.get(key), element.get(key)))
        cib.find(section).extend(other.find(section))
    return new.get(service, service)


def built(*names, tie="unrelated", backwards=False):
    """Return a cluster with one or two sites. The second depends on the first. `backwards`: it is written first."""
    site, step = empty(), -1 if backwards else 1
    load(site, "primitive power stonith:fence_dummy")
    parts = list(zip(names, (False, "--beside" in tie), strict=False))
    TIES[tie](site, *[_add(site.root, *each) for each in parts[::step]][::step])
    return site.root
